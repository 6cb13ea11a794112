// The overview's list of devices. The broker searches and sorts them, and this shows one page.
import { arriveAt } from "../arrival.ts";
import { closedNote, errorText, PAYLOADS } from "../closed.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { maySave } from "../edits.ts";
import { exact, some } from "../figures.ts";
import { type Feed, phone, place, type Query, setQuery, state } from "../state.ts";
import { ago, pager, waiting } from "../table.ts";
import { dayPlot } from "./day_plot.ts";
import { historyButton } from "./history_offer.ts";
import { batteryGauge, mainValues, stateBadges, stateDot } from "./parts.ts";
import {
  type Device,
  deviceAddress,
  type DevicePage,
  devicesFeed,
  type Narrowing,
} from "./route.ts";

/** The list begins with the lines that fit the first screen. */
export const firstLines = () => phone.matches ? 8 : 12;
const PAGE_LINES = 50;

const NARROWINGS: Readonly<Record<Narrowing, readonly [label: string, none: string]>> = {
  firing: ["Firing", "No device has an alert."],
  dead: ["Dead", "No device is offline or silent."],
  low_battery: ["Low battery", "No device has a low battery."],
  hidden: ["Hidden", "No device is hidden."],
};
const ALL_NARROWINGS = Object.keys(NARROWINGS) as Narrowing[];

/** Without `page`, the list has only its first lines. */
function chosen() {
  const { query } = place();
  return {
    filter: query.get("devices.filter") ?? undefined,
    only: ALL_NARROWINGS.find((each) => each === query.get("devices.only")),
    page: /^[1-9]\d{0,5}$/.exec(query.get("devices.page") ?? "")?.[0],
  };
}

function choose(fields: Query): void {
  setQuery({ "devices.page": undefined, ...fields });
}

export function listedDevices(): Feed<DevicePage> {
  const choice = chosen();
  const limit = choice.page ? PAGE_LINES : firstLines();
  return devicesFeed("devices", { ...choice, limit, day: "true" });
}

/** A device that is not saved may be new to its owner, and a serial number alone says little. */
function origin({ id, name, announced, topics, values }: Device): Content {
  const text = topics.length === 1 ? topics[0] : id;
  return !phone.matches && !announced && text !== name && !values.some(({ table }) => table) &&
    h("span.origin", { title: text }, text);
}

function unsavedMark({ saved, values }: Device): Content {
  return saved === false &&
    h("span.unsaved", null, values.some(({ table }) => table) ? "partly saved" : "not saved");
}

function deviceLine(device: Device): Content {
  const { id, name, values, dead, last_heard: heard } = device;
  const plotted = values.find(({ day }) => day);
  return h(
    "li",
    { key: id },
    h(
      "a.device",
      { href: deviceAddress(id), class: dead && "dead", "data-state": device.state },
      stateDot(device),
      h("span.who", null, h("bdi", { title: name }, name), stateBadges(device), origin(device)),
      h("span.values", null, mainValues(device)),
      h("span.day", null, plotted && dayPlot(plotted), unsavedMark(device)),
      h("span.battery", null, batteryGauge(device)),
      h("span.heard", null, ago(heard ?? device.dead_since)),
    ),
  );
}

function narrowingButtons({ total, counts }: DevicePage): Content {
  const { only } = chosen();
  const button = (each: Narrowing | undefined, label: string, count: number) =>
    (count > 0 || each === only || each === undefined) && h("button", {
      key: label,
      "aria-pressed": String(each === only),
      onclick: () => choose({ "devices.only": each }),
    }, `${label} ${exact(count)}`);
  return h(
    "div.ranges",
    { role: "group", "aria-label": "Show only" },
    button(undefined, "All", total),
    ALL_NARROWINGS.map((each) => button(each, NARROWINGS[each][0], counts[each])),
  );
}

function searchField(): Content {
  return h("input", {
    key: "search",
    type: "search",
    value: chosen().filter ?? "",
    placeholder: "Find a device",
    "aria-label": "Find a device",
    autocapitalize: "off",
    spellcheck: "false",
    oninput: ({ target }: FieldEvent) => choose({ "devices.filter": target.value || undefined }),
  });
}

function historyOfListed({ matched }: DevicePage): Content {
  const { filter, only } = chosen();
  const whose = filter || only ? "the listed devices" : "all devices";
  return maySave() && matched > 0 && historyButton(whose, { filter, only });
}

function whyEmpty({ counts, loading }: DevicePage): Content {
  const { filter, only } = chosen();
  if (loading) return "Reading…";
  if (filter === undefined && only) return NARROWINGS[only][1];
  if (filter === undefined) {
    return counts.hidden > 0 ? "All devices are hidden." : "No device is known.";
  }
  const onclick = () => choose({ "devices.only": only ? undefined : "hidden" });
  return [
    "Nothing matches. ",
    (only || counts.hidden > 0) &&
    h("button.plain.link", { onclick }, only ? "Search all devices" : "Search the hidden devices"),
  ];
}

function rest(body: DevicePage): Content {
  const isPaged = chosen().page !== undefined;
  const more = body.matched - body.rows.length;
  const turn = (page?: number) => {
    arriveAt(isPaged ? "#devices" : `#devices li:nth-child(${body.rows.length + 1}) a`);
    choose({ "devices.page": page });
  };
  return (isPaged || more > 0) && h(
    "div.rest",
    { key: "rest" },
    h(
      "button.plain",
      { id: "more-devices", onclick: () => turn(isPaged ? undefined : 1) },
      isPaged ? "Show fewer" : some(more, "more device"),
    ),
    isPaged && pager({ ...body, page_size: body.limit }, turn),
  );
}

export function deviceList({ body, error }: Feed<DevicePage>): Content {
  return h(
    "section",
    { key: "devices", id: "devices", "aria-label": "Devices" },
    h(
      "div.title",
      null,
      h("h2", null, "Devices"),
      body && [narrowingButtons(body), searchField(), historyOfListed(body)],
    ),
    h(
      "div.panel",
      null,
      !body ? waiting({ error }) : [
        error?.status && h("p.empty", null, errorText(error)),
        body.matched === 0 && h("p.empty", null, whyEmpty(body)),
        h("ul", { key: "lines" }, body.rows.map(deviceLine)),
        rest(body),
      ],
    ),
    body?.loading && body.matched > 0 && h("p.about", null, "Saved devices are still being read."),
    body?.overflowed &&
      h("p.about", null, "There are too many topics or rows to read, so devices may be missing."),
    Object.entries(body?.unreadable ?? {}).map(([table, why]) =>
      h(
        "p.about.warn",
        null,
        `Devices${table && ` of the table ${table}`} may be missing or old: ${why}`,
      )
    ),
    body && !state.me.payloads &&
      h("p.about", null, closedNote("Only saved devices are shown", PAYLOADS)),
  );
}
