// Draws into a chart the limits of the rules that watch its lines, and the times in which they fired.
import { describedTopic, shownNumber, withUnit } from "../../src/topics/descriptions.ts";
import { matches } from "../../src/topics/filter.ts";
import type { Curve } from "../chart.ts";
import { type Content, h } from "../dom.ts";
import { exact, inLegend } from "../figures.ts";
import { feed, withQuery } from "../state.ts";
import type { EndedAlert } from "../views/alert_history.ts";
import type { Alert } from "../views/alerts.ts";
import type { DrawnLine, TimeSpan } from "./picture.ts";
import { type Watcher, watchersOf } from "./watchers.ts";

const DASH_PIXELS = 6;

/** A short alert must still be seen in a plot of a year. */
const LEAST_PIXELS = 3;

/** A limit that is further from the readings than so many times their spread would flatten them. */
const MOST_SPREADS = 3;

const MOST_IN_KEY = 6;

/** The history keeps no more of one rule. */
const MOST_ENDED = 200;

const ALERTS_EVERY_MS = 10_000;

interface Limit {
  readonly value: number;
  readonly text: string;
}

/** An alert that still fires ends at `Infinity`. */
interface FiredSpan extends TimeSpan {
  readonly colour: number;
  readonly rule: string;
}

export function withLimits(curve: Curve, limits: readonly number[]): Curve {
  const ends = [...limits, curve.extent!.min, curve.extent!.max];
  return {
    ...curve,
    extent: { min: Math.min(...ends), max: Math.max(...ends) },
    paint(painter) {
      const { x, y, box } = painter;
      curve.paint?.(painter);
      for (let left = 0; left < x(curve.to); left += 2 * DASH_PIXELS) {
        for (const limit of limits) box("bad", left, y(limit) - 1, DASH_PIXELS, 2);
      }
    },
  };
}

/** @param namesLines true to top each span with the colour of its line */
function withSpans(curve: Curve, spans: readonly FiredSpan[], namesLines: boolean): Curve {
  return {
    ...curve,
    paint(painter) {
      const { x, box, shade } = painter;
      curve.paint?.(painter);
      const places = spans.map(({ from, to }) => {
        const left = Math.min(x(Math.max(from, curve.from)), x(curve.to) - LEAST_PIXELS);
        return [left, Math.max(LEAST_PIXELS, x(Math.min(to, curve.to)) - left)] as const;
      });
      shade("bad", places);
      places.forEach(([left, width], i) => {
        const { colour } = spans[i];
        if (namesLines) box(`line-${colour}`, left, 3 * colour, width, 3);
      });
    },
  };
}

function topicOf({ trace, source }: DrawnLine): string {
  return String(trace.rows?.topic ?? source.topic ?? "#");
}

/** Returns the line's value in the column by which a rule tells devices apart, if it has only one. */
function deviceOf({ trace, source }: DrawnLine, { by }: Watcher): string | undefined {
  return by && (trace.rows?.[`${by}.eq`] ?? (by === source.by ? source.is : undefined))?.toString();
}

function watchersOfLine(line: DrawnLine): Watcher[] {
  return watchersOf({ table: line.source.table, topic: topicOf(line), field: line.data.field })
    .filter((rule) => {
      const device = deviceOf(line, rule);
      return device === undefined || rule.devices?.includes(device) !== false;
    });
}

/** Bars show sums or use, to which a limit on single readings does not apply. */
function limitsOf({ data, trace: { description } }: DrawnLine, rule: Watcher): Limit[] {
  return (["above", "below"] as const).flatMap((side) => {
    const raw = rule[side];
    if (raw === undefined || data.kind !== "measurement") return [];
    const value = shownNumber(description, raw);
    const limit = withUnit(inLegend(value), description?.unit);
    return { value, text: `${rule.title ?? rule.name}: ${side} ${limit}` };
  });
}

/** A muted alert counts by its readings. The history has the earlier times in which they fired it. */
function alertsOf(rule: string): readonly (Alert & Partial<EndedAlert>)[] {
  const read = <T>(route: string) =>
    feed<T>(`plot ${route}`, route, { everyMs: ALERTS_EVERY_MS }).body;
  const ended = read<{ rows: EndedAlert[] }>(
    withQuery("alerts/history", { rule, page_size: MOST_ENDED }),
  );
  const firing = read<{ alerts: Alert[] }>(withQuery("alerts", { rule }));
  const lasting = firing?.alerts.flatMap((alert) => {
    const since = alert.muted_until ? alert.since_now : alert.since;
    return since ? { ...alert, since } : [];
  });
  return [...ended?.rows ?? [], ...lasting ?? []];
}

function spansOf(line: DrawnLine, rule: Watcher, curve: Curve): FiredSpan[] {
  const [filter, device] = [describedTopic(topicOf(line)), deviceOf(line, rule)];
  // The rule may have watched another value under the same name.
  return alertsOf(rule.name).filter(({ table, value_column, topic, by }) =>
    table === line.source.table && value_column === rule.column && topic !== "" &&
    (device === undefined || by === device) && matches(filter, describedTopic(topic))
  ).map((alert) => {
    const isDated = alert.dated_since !== undefined && line.source.time === undefined;
    const [since, until] = isDated
      ? [alert.dated_since!, alert.dated_until]
      : [alert.since, alert.until];
    const [from, to] = [Date.parse(since), until ? Date.parse(until) : Infinity];
    return { from, to, colour: line.colour, rule: rule.title ?? rule.name };
  }).filter(({ from, to }) => from <= curve.to && to >= curve.from && from <= to);
}

function isNear({ value }: Limit, { extent }: Curve): boolean {
  if (extent === undefined) return false;
  const room = MOST_SPREADS * (extent.max - extent.min) || Infinity;
  return value >= extent.min - room && value <= extent.max + room;
}

function keyOf(limits: readonly Limit[], spans: readonly FiredSpan[], curve: Curve): Content {
  const entry = (swatch: string, text: string) =>
    h("span", { title: text }, h("span.swatch", { class: swatch }), h("bdi", null, text));
  const fired = spans.length === 1 ? "an alert" : `${exact(spans.length)} alerts`;
  return limits.length + spans.length > 0 && h(
    "div.alert-key",
    { key: "alerts" },
    limits.slice(0, MOST_IN_KEY).map((limit) =>
      isNear(limit, curve)
        ? entry("limit", limit.text)
        : entry("far", `${limit.text} (off the scale)`)
    ),
    limits.length > MOST_IN_KEY &&
      h("span", null, `${exact(limits.length - MOST_IN_KEY)} more limits`),
    spans.length > 0 &&
      entry("fired", `${fired} fired: ${[...new Set(spans.map(({ rule }) => rule))].join(", ")}`),
  );
}

/** A chart is drawn again for each new curve, so the marked one is kept. */
const marked = new WeakMap<Curve, { readonly marks: string; readonly curve: Curve }>();

/** Returns the curve with its marks, and the key that explains them. */
export function withAlertMarks(plain: Curve, lines: readonly DrawnLine[]) {
  const watched = lines.flatMap((line) => watchersOfLine(line).map((rule) => ({ line, rule })));
  const all = watched.flatMap(({ line, rule }) => limitsOf(line, rule));
  const limits = [...new Map(all.map((limit) => [limit.text, limit])).values()];
  const spans = watched.flatMap(({ line, rule }) => spansOf(line, rule, plain));
  const near = limits.filter((limit) => isNear(limit, plain)).map(({ value }) => value);
  const marks = JSON.stringify([near, spans]);
  if (marked.get(plain)?.marks !== marks) {
    let curve = near.length > 0 ? withLimits(plain, near) : plain;
    if (spans.length > 0) curve = withSpans(curve, spans, lines.length > 1 && !plain.isTimeline);
    marked.set(plain, { marks, curve });
  }
  return { curve: marked.get(plain)!.curve, key: keyOf(limits, spans, plain) };
}
