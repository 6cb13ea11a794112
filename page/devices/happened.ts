// The overview's short list of what happened: deaths, ended alerts, refusals and the broker's start.
import { type Content, h } from "../dom.ts";
import { clockTime, duration, exact, fullTime, some } from "../figures.ts";
import { DAY_MS } from "../plot/plot.ts";
import { statusFeed } from "../plots.ts";
import { feed, state, withQuery } from "../state.ts";
import { ruleNameOf } from "../views/alert_buttons.ts";
import { type EndedAlert, endedAlertLink } from "../views/alert_history.ts";
import { deviceAddress, type DevicePage } from "./route.ts";

const MOST_EVENTS = 7;
/** A client that is refused again and again must not push out the alerts. */
const MOST_REFUSALS = 2;
const READ_ALERTS = 50;
const DEATHS = { read: 50, shown: 3 };

interface Happening {
  readonly at: number;
  readonly tone: "good" | "warn" | "ring";
  readonly title: string;
  readonly detail?: string;
  readonly href?: string;
}

interface Refusal {
  readonly client_id: string;
  readonly user: string;
  readonly what: string;
  readonly topic: string;
  readonly detail: string;
  readonly last_seen: string;
  readonly count: number;
}

function rowsOf<Row>(route: string, size: number): readonly Row[] {
  const asked = withQuery(route, { page_size: size });
  return feed<{ rows: Row[] }>(asked, asked, { everyMs: 5_000 }).body?.rows ?? [];
}

/** The alerts of one rule share a line, so that a storm hides nothing else. */
function endedAlerts(): Happening[] {
  const rows = rowsOf<EndedAlert>("alerts/history", READ_ALERTS);
  return Array.from(Map.groupBy(rows, ({ rule }) => rule).values(), ([last, ...earlier]) => {
    const { table, topic, by, since, until, ended } = last;
    const ms = Date.parse(until) - Date.parse(since);
    const name = table === undefined ? "An alert of the broker" : last.title ?? ruleNameOf(last);
    const others = `${exact(earlier.length)}${rows.length < READ_ALERTS ? "" : " or more"} earlier`;
    return {
      at: Date.parse(until),
      tone: "good",
      title: name[0].toUpperCase() + name.slice(1),
      detail: [
        by === undefined ? topic : `${by} on ${topic}`,
        ms >= 0 ? `${ended} after ${duration(ms / 1_000)}` : ended,
        earlier.length > 0 && others,
      ].filter(Boolean).join(" · "),
      href: earlier.length > 0 || table === undefined ? "#alerts" : endedAlertLink(last),
    };
  });
}

/** Only devices that are still dead are known. Of very many, the list says more than a few lines can. */
function deaths(count: number): Happening[] {
  if (count === 0 || count > DEATHS.read) return [];
  const asked = withQuery("devices", { only: "dead", limit: DEATHS.read });
  const rows = feed<DevicePage>("deaths", asked, { everyMs: 10_000 }).body?.rows ?? [];
  return rows.map(({ id, name, dead, dead_since: since }): Happening => ({
    at: Date.parse(since!),
    tone: "warn",
    title: `${name} ${dead === "offline" ? "went offline" : "fell silent"}`,
    href: deviceAddress(id),
  })).sort((a, b) => b.at - a.at).slice(0, DEATHS.shown);
}

function refusals(): Happening[] {
  if (state.me.lacks.includes("/v1/operations/refused")) return [];
  return rowsOf<Refusal>("refused/list", MOST_REFUSALS).map((row) => ({
    at: Date.parse(row.last_seen),
    tone: "warn",
    title: `Refused a ${row.what} of ${row.client_id || row.user || "a client"}`,
    detail: [row.topic, row.detail, row.count > 1 && some(row.count, "time")]
      .filter(Boolean).join(" · "),
    href: "#refused",
  }));
}

function brokerStart(): Happening[] {
  const status = statusFeed().body;
  if (status === undefined) return [];
  const at = state.me.now_ms - status.uptime_ms;
  return [{ at, tone: "ring", title: "The broker started", href: "#broker" }];
}

function eventLine({ at, tone, title, detail, href }: Happening): Content {
  const isRecent = state.me.now_ms - at < 6 * DAY_MS;
  return h(
    "li",
    null,
    h(
      "a",
      { href },
      h("time", { title: fullTime(at) }, isRecent ? clockTime(at) : fullTime(at).split(",")[0]),
      h("span.state", { class: tone }),
      h("span", null, h("bdi", null, title), detail && h("bdi.quiet", { title: detail }, detail)),
    ),
  );
}

export function whatHappened(devices: DevicePage | undefined): Content {
  const events = [
    ...deaths(devices?.counts.dead ?? 0),
    ...endedAlerts(),
    ...refusals(),
    ...brokerStart(),
  ].sort((a, b) => b.at - a.at);
  return events.length > 0 && h(
    "section",
    { key: "happened", id: "happened", "aria-label": "What happened" },
    h("h2.title", null, "What happened"),
    h("ul.panel", null, events.slice(0, MOST_EVENTS).map(eventLine)),
  );
}
