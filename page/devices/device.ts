// The view of one device: its alerts, plots, values and topics.
import { isSideline } from "../../src/operations/topics/measurements.ts";
import { BARE_FIELD, namingFields, type ValueDescription } from "../../src/topics/descriptions.ts";
import { arriveAt } from "../arrival.ts";
import { type Content, h } from "../dom.ts";
import { some } from "../figures.ts";
import { notes } from "../open_table.ts";
import { rangeControls } from "../plot/controls.ts";
import { descriptionOf, knownValues, subjectOfTrace } from "../plot/described.ts";
import { plotBody, sourceFeed } from "../plot/panel.ts";
import { linkTo, type Plot, type PlotSource, rangeIn } from "../plot/plot.ts";
import { phone, place, state, withQuery } from "../state.ts";
import { ago, badge, plainTable, section, waiting } from "../table.ts";
import { firingSection } from "../views/alerts.ts";
import { mayOpenTables } from "../views/entries.ts";
import { historyButton } from "./history_offer.ts";
import { namingButtons } from "./naming.ts";
import { batteryGauge, stateBadges, valueText } from "./parts.ts";
import { type Device, devicesFeed, type DeviceValue } from "./route.ts";

/** Each plot polls the broker. The other values are one click from theirs. */
const MOST_PLOTS = 6;

/** Returns undefined if the operator may not plot the value. */
function plotOf({ table, column, by = {}, topic, field }: DeviceValue): Plot | undefined {
  // A plot selects by one column.
  const [name] = namingFields(Object.keys(by).filter((name) => by[name] !== null), []);
  const device = name !== undefined && { by: name, is: `${by[name]}` };
  const source: PlotSource | false = table !== undefined && column !== undefined
    ? mayOpenTables() && { table, topic, field: column, ...device }
    : state.me.messages && { topic, field: field || BARE_FIELD, source: "live" };
  return source ? { ...rangeIn(place().query), sources: [source] } : undefined;
}

/** The topic's view has the offer, where the user chooses which topics the table takes. */
function saveLink({ saved }: Device, value: DeviceValue): Content {
  const { name, table, topic, field, diagnostic } = value;
  const href = withQuery("#topics", { topic, field: field || undefined });
  const onclick = () => arriveAt("#keep-history:has(button)");
  return table === undefined && (diagnostic || saved !== false) && state.me.messages &&
    h("a", { href, onclick, "aria-label": `Save the history of ${name}` }, "Save…");
}

/** Returns the announced unit and scale, unless the list `values` describes the plot's value. */
function announcedDescription(
  { announced }: Device,
  { unit, scale, offset }: DeviceValue,
  { sources: [source] }: Plot,
): ValueDescription | undefined {
  if (!announced) return undefined;
  const known = knownValues(source);
  const described = known ? descriptionOf(known, subjectOfTrace(known, source)) : {};
  const isDescribed = Object.values(described).some((each) => each !== undefined);
  return isDescribed ? undefined : { unit: unit ?? undefined, scale, offset };
}

function valuePlot(
  device: Device,
  value: DeviceValue,
  plot: Plot,
  about?: ValueDescription,
): Content {
  // Several values can be read from one field.
  const answer = sourceFeed(plot, 0, value.name, about);
  return h(
    "figure.panel.pin",
    { key: JSON.stringify([value.name, plot.sources]) },
    h(
      "figcaption",
      null,
      h("a.name", { href: linkTo(plot), title: value.topic }, value.name),
      value.table === undefined && h("span", null, "live"),
      saveLink(device, value),
    ),
    plotBody(plot, [answer], { size: "pin", units: [] }),
    notes(answer.body),
  );
}

function plots(device: Device): Content {
  const shown = device.values
    .filter(({ main, diagnostic, table, field }) =>
      !diagnostic && (main || table && !isSideline(field))
    )
    .flatMap((value) => {
      const plot = plotOf(value);
      const about = plot && announcedDescription(device, value, plot);
      // Without its words, the plot of an open door could read "false".
      return plot && !(about && value.label !== undefined) ? { value, plot, about } : [];
    }).slice(0, MOST_PLOTS);
  return shown.length > 0 && section(
    "device-plots",
    "Plots",
    shown.some(({ value }) => value.table !== undefined) && rangeControls(),
    h(
      "div.pins",
      null,
      shown.map(({ value, plot, about }) => valuePlot(device, value, plot, about)),
    ),
  );
}

function valueName(value: DeviceValue): Content {
  const plot = plotOf(value);
  return plot ? h("a.name", { href: linkTo(plot), title: value.topic }, value.name) : value.name;
}

function valueTable(device: Device, values: readonly DeviceValue[]): Content {
  return plainTable(values, "The device has sent no value yet.", [
    ["Name", "words", valueName],
    ["Value", "sentence", valueText],
    !phone.matches && ["Received", "narrow", ({ at }) => ago(at)],
    [
      "History",
      "narrow",
      (value) => value.table === undefined ? saveLink(device, value) || "–" : "saved",
    ],
  ]);
}

function valueList(device: Device): Content {
  const { folded = [], shown = [] } = Object.groupBy(
    device.values,
    ({ diagnostic }) => diagnostic ? "folded" : "shown",
  );
  return section(
    "device-values",
    "Values",
    undefined,
    (shown.length > 0 || folded.length === 0) && h("div.panel", null, valueTable(device, shown)),
    folded.length > 0 && h(
      "details",
      { key: "diagnostics", id: "diagnostics" },
      h("summary", null, some(folded.length, "diagnostic value")),
      h("div.panel", null, valueTable(device, folded)),
    ),
  );
}

function topicList({ topics }: Device): Content {
  const line = (topic: string) =>
    state.me.messages ? h("a", { href: withQuery("#topics", { topic }) }, topic) : topic;
  return topics.length > 0 && section(
    "device-topics",
    "Topics",
    undefined,
    h("ul.panel", null, topics.map((topic) => h("li", { key: topic }, line(topic)))),
  );
}

function heading(name: string, device?: Device): Content {
  const back = [h("a", { href: "#overview" }, "Home"), h("span.quiet", null, " / ")];
  return h(
    "div.title.trail",
    { key: "trail" },
    h(
      "h2",
      null,
      back,
      h("bdi", null, name),
      device && [device.state === "ok" && badge("ok", "good"), stateBadges(device)],
    ),
    device && [
      h(
        "p.quiet",
        { id: "device-summary" },
        device.dead === "offline" && h("span", null, "Went offline ", ago(device.dead_since)),
        device.last_heard && h("span", null, "Last heard ", ago(device.last_heard)),
        batteryGauge(device),
      ),
      h(
        "div.buttons",
        null,
        historyButton(name, { id: device.id }, device.saved === false),
        namingButtons(device),
      ),
    ],
  );
}

export function deviceView(): Content {
  const id = place().query.get("id") ?? "";
  const answer = devicesFeed(`device ${id}`, { id });
  const device = answer.body?.rows.find((row) => row.id === id);
  if (device === undefined) {
    const isUnknown = answer.body?.loading === false;
    const why = "The broker has not heard this device since it started, or you may not see it.";
    return [
      heading(id),
      h("div.panel", null, isUnknown ? h("p.empty", null, why) : waiting(answer)),
    ];
  }
  // Each alert has a line of its own, because the buttons of a rule also act on other devices.
  const alerts = device.alerts.map((first) => (
    { rule: first.rule, firing: 1, muted: first.muted_until ? 1 : 0, first }
  ));
  return [
    heading(device.name, device),
    firingSection(alerts),
    plots(device),
    h("div.columns", { key: "columns" }, valueList(device), topicList(device)),
  ];
}
