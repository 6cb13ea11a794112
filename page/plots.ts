// Draws small plots of the broker's history. Pointing at a time in one plot shows the values at
// that time in all of them.
import { chart, type Curve, curveFor, nearest, type Values } from "./chart.ts";
import { errorText } from "./closed.ts";
import { type Content, h } from "./dom.ts";
import { bytes, clockTime, count, rate } from "./figures.ts";
import { change, feed, place, setQuery, state, withQuery } from "./state.ts";
import type { FiringRule } from "./views/alerts.ts";

export interface Problem {
  readonly kind: string;
  readonly subject: string;
  readonly severity: "critical" | "warning";
  readonly text: string;
  /** The topics of the broker's own alerts that this line can raise. */
  readonly alert_topics?: readonly string[];
  readonly is_first_limit?: true;
}

export interface Status {
  readonly id: string;
  readonly version: string;
  readonly uptime_ms: number;
  readonly problems: readonly Problem[];
  /** Absent if no alert fires that the operator may see. */
  readonly alerts_by_rule?: readonly FiringRule[];
  readonly counters: Readonly<Record<string, number>>;
  readonly gauges: Readonly<Record<string, number>>;
  readonly memory?: { readonly resident: number; readonly limit: number };
}

interface History {
  readonly step_ms: number;
  readonly times: readonly number[];
  readonly series: Readonly<Record<string, readonly (number | null)[]>>;
}

type Format = (value?: number) => string;

/** The shortest time span of a plot. A longer history is stretched to fill the width. */
const SHORTEST_SPAN_MS = 300_000;

const SERIES: Readonly<Record<string, readonly [label: string, as: Format]>> = {
  publishes: ["Publishes per second", rate],
  deliveries: ["Deliveries per second", rate],
  bytes_in: ["Received per second", bytes],
  bytes_out: ["Sent per second", bytes],
  refused: ["Refused per second", rate],
  dropped: ["Dropped per second", rate],
  connected: ["Connected clients", count],
  away: ["Sessions of offline clients", count],
  queued: ["Queued for clients", count],
  behind: ["Records unread, at most", count],
  jobs: ["Jobs", count],
  dead_letters: ["Dead letters", count],
  amqp_ready: ["In AMQP queues", count],
  memory: ["Memory", bytes],
  stored: ["Stored", bytes],
  disk_free: ["Disk left", bytes],
  bridge_lag: ["Lag", count],
  bridge_up: ["Link", (up = -1) => ["down", "up"][up] ?? "–"],
  group_lag: ["Group lag, at most", count],
};

export function statusFeed() {
  return feed<Status>("status", "overview/status");
}

/**
 * Draws the History section.
 * @param kinds the keys of `SERIES` to plot
 */
export function plotSection(kinds: readonly string[]): Content {
  const hours = place().query.get("hours") ?? "24";
  const { body, error } = feed<History>(
    `history ${kinds}`,
    withQuery("overview/history", { series: String(kinds), hours }),
    { everyMs: 20_000 },
  );
  const names = kinds.flatMap((kind) =>
    Object.keys(body?.series ?? {}).filter((name) => name.split(":")[0] === kind).sort()
  );
  const range = (each: string) =>
    h("button", {
      "aria-pressed": String(each === hours),
      onclick: () => setQuery({ hours: each }),
    }, `${each} h`);
  return (names.length > 0 || error?.status !== undefined) &&
    h(
      "section",
      { key: "history", "aria-label": "History" },
      h(
        "div.title",
        null,
        h("h2", null, "History"),
        h("div.ranges", null, ["1", "6", "24"].map(range)),
      ),
      error?.status && h("p.panel.empty", null, errorText(error)),
      h("div.plots", null, names.map((name) => plot(name, body!))),
    );
}

/**
 * Returns the current value of a series from the status route, which is newer than the last point
 * of the history.
 */
function presentValue(name: string): number | undefined {
  const { body, before } = statusFeed();
  const ms = body && before ? body.uptime_ms - before.uptime_ms : 0;
  return ms > 0 && name in body!.counters
    ? 1_000 * (body!.counters[name] - before!.counters[name]) / ms
    : body?.gauges[name];
}

/** Returns a round number at or above `most`, for the top of the vertical axis. */
function scaleTop(most: number, as: Format): number {
  if (most <= 0 || most < 1 && as !== rate) return 1;
  const unit = as === bytes ? 1024 ** Math.floor(Math.log2(most) / 10) : 1;
  const power = unit * 10 ** Math.floor(Math.log10(most / unit));
  return power * [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= most)!;
}

/** Returns the curve of a series. The curve has a gap where the broker was not running. */
function curveOf({ times, step_ms: step }: History, values: Values, as: Format): Curve {
  const points = times.flatMap((time, i) => {
    const point = [time, values[i]] as const;
    return i > 0 && time - times[i - 1] > 1.5 * step
      ? [[time - step, null] as const, point]
      : [point];
  });
  const to = times.at(-1)!;
  return {
    times: points.map(([time]) => time),
    lines: [points.map(([, value]) => value)],
    from: Math.min(times[0], to - SHORTEST_SPAN_MS),
    to,
    top: scaleTop(Math.max(...values.map((value) => value ?? 0)), as),
  };
}

function plot(name: string, history: History): Content {
  const [kind, ...of] = name.split(":");
  const [words, as] = SERIES[kind];
  const label = of.length === 0 ? words : `${words}: ${of.join(":")}`;
  const curve = curveFor(history.series[name], () => curveOf(history, history.series[name], as));
  const { times, lines: [values = []], from, to, top } = curve;
  const { pointedAt } = state;
  const pointed = (pointedAt && nearest(times, values, pointedAt, history.step_ms)) ?? -1;
  const value = pointedAt ? values[pointed] : presentValue(name) ?? values.at(-1);
  const time = times[pointed] ?? pointedAt;
  const offline = name === "connected" && !pointedAt && presentValue("away") || 0;
  const point = (at: number | undefined) => change({ pointedAt: at });
  return h(
    "figure.panel",
    { key: name, "data-series": name },
    h("figcaption", { title: label }, label),
    h(
      "div.reading",
      null,
      h("strong", null, as(value ?? undefined)),
      time && h("span", null, `at ${clockTime(time)}`),
      offline > 0 && h("span", null, `${count(offline)} offline`),
    ),
    h("div.scale.top", null, as(top)),
    chart(`${label}, from 0 to ${as(top)}`, curve, { point }, pointedAt),
    h(
      "div.scale.times",
      null,
      [from, (from + to) / 2, to].map((ms) => h("span", null, clockTime(ms))),
    ),
  );
}
