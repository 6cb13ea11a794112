// What a plot shows. The address of a view holds it, and so does a pin.
import { type IncreaseFigure, INCREASES } from "../../src/ingest/queries/counters/kinds.ts";
import { type Query, setQuery, state, withQuery } from "../state.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

const KINDS = ["measurement", "counter", "sum", "state"] as const;
export type ValueKind = typeof KINDS[number];

export const hasBars = (kind?: ValueKind) => kind === "counter" || kind === "sum";

/** The periods of bars, with the longest that each can last. */
export const PERIODS = { hour: HOUR_MS, day: 25 * HOUR_MS, month: 31 * DAY_MS };
export type Period = keyof typeof PERIODS;

/** One field of one or many devices. The names are those of the query parameters. */
export type PlotSource = {
  readonly table?: string;
  readonly topic?: string;
  readonly field: string;
  /** Where a topic's field is read from. Without it, the field is a column of the table. */
  readonly source?: "channel" | "rows" | "live";
  /** The text column that tells one topic's devices apart, and the value that it must have. */
  readonly by?: string;
  readonly is?: string;
  readonly time?: "received_at";
  /** Without it, the kind is guessed. */
  readonly kind?: ValueKind;
  /** Set in a pin whose kind the user has chosen, so that no description replaces it. */
  readonly chosen?: "1";
  /** The figure that declares the kind of a counter. Without it, the meaning of zeros is guessed. */
  readonly figure?: IncreaseFigure;
  /** The names of the lines that the user has chosen. */
  readonly line?: readonly string[];
};

export const figureOf = ({ figure = "increase" }: PlotSource): IncreaseFigure => figure;

export interface PlotRange {
  /** `all`, a span such as `-7d`, or Unix milliseconds. */
  readonly from: string;
  readonly to?: string;
  readonly per?: Period;
}

export interface Plot extends PlotRange {
  readonly sources: readonly PlotSource[];
  /** `all` widens the scale to outliers. */
  readonly scale?: "all";
}

function oneOf<T extends string>(text: string | null, choices: readonly T[]): T | undefined {
  return choices.find((each) => each === text);
}

export function sourceIn(query: URLSearchParams): PlotSource {
  const [table, topic, field = "", by, is] = ["table", "topic", "field", "by", "is"]
    .map((name) => query.get(name) ?? undefined);
  const figure = oneOf(query.get("figure"), INCREASES);
  return {
    ...{ table, topic, field, by, is },
    source: oneOf(query.get("source"), ["channel", "rows", "live"]),
    time: oneOf(query.get("time"), ["received_at"]),
    kind: oneOf(query.get("kind"), KINDS) ?? (figure && "counter"),
    figure,
    chosen: oneOf(query.get("chosen"), ["1"]),
    line: query.has("line") ? query.getAll("line") : undefined,
  };
}

export function rangeIn(query: URLSearchParams): PlotRange {
  return {
    from: /^(all|-\d{1,4}[mhd]|\d{1,14})$/.exec(query.get("from") ?? "")?.[0] ?? "-7d",
    to: /^\d{1,14}$/.exec(query.get("to") ?? "")?.[0],
    per: oneOf(query.get("per"), Object.keys(PERIODS) as Period[]),
  };
}

/** Each source after the first is a query of its own, in the parameter `with`. */
export function plotIn(query: URLSearchParams, first = sourceIn(query)): Plot {
  const more = query.getAll("with").map((text) => sourceIn(new URLSearchParams(text)));
  return {
    ...rangeIn(query),
    scale: oneOf(query.get("scale"), ["all"]),
    sources: [first, ...more],
  };
}

/** What the user calls a pin, and the unit of each of its sources. */
export interface PlotLabels {
  readonly name: string;
  readonly units: readonly string[];
}

export function labelsIn(query: URLSearchParams): PlotLabels {
  return { name: query.get("name") ?? "", units: query.getAll("unit") };
}

/** Takes a pin's name and units out of the address, when the plot turns to another value. */
export const NO_LABELS = { name: undefined, unit: undefined };

function withOf(sources: readonly PlotSource[]): string[] {
  return sources.map((source) => withQuery("", source).slice(1));
}

/** Returns the address of the view that shows the plot. */
export function linkTo({ sources: [first, ...more], ...range }: Plot, labels?: PlotLabels): string {
  return withQuery(first.source ? "#topics" : "#tables", {
    ...first,
    ...range,
    with: withOf(more),
    name: labels?.name || undefined,
    unit: labels?.units.some(Boolean) ? labels.units : undefined,
  });
}

/** Sets the sources that the open plot has after its first. */
export function setAdded(sources: readonly PlotSource[]): void {
  setQuery({ with: withOf(sources) });
}

export function changeSource({ sources }: Plot, index: number, fields: Partial<PlotSource>): void {
  if (index === 0) setQuery(fields);
  else setAdded(sources.with(index, { ...sources[index], ...fields }).slice(1));
}

/** Returns a range as the query parameters of a route. */
export function rangeQuery({ from, to }: PlotRange): Query {
  return { from: from === "all" ? undefined : from, to };
}

/** Returns a range in Unix milliseconds. "All" begins at `-Infinity`. */
export function timesOf({ from, to }: PlotRange): readonly [from: number, to: number] {
  const now = state.me.now_ms;
  const unit = { m: 60_000, h: HOUR_MS, d: DAY_MS }[from.at(-1)!];
  const start = from === "all" ? -Infinity : unit ? now + parseInt(from) * unit : Number(from);
  return [start, to ? Number(to) : now];
}

/** Returns the start of the local period that has the time `ms`, or of the one `later` after it. */
export function startOf(period: Period, ms: number, later = 0): number {
  const date = new Date(ms);
  // Setting the hour would be ambiguous when the clocks go back.
  if (period === "hour") return ms - date.getMinutes() * 60_000 - ms % 60_000 + later * HOUR_MS;
  const year = date.getFullYear();
  const month = date.getMonth();
  const day = date.getDate();
  return period === "day" ? +new Date(year, month, day + later) : +new Date(year, month + later);
}

/** Returns the start of the local period in which one of another time zone mostly lies. */
export function nearestStart(period: Period, start: number): number {
  return startOf(period, start + PERIODS[period] / 2);
}

/** Widens a range to whole local periods. */
export function wholePeriods(period: Period, range: PlotRange): PlotRange {
  const [from, to] = timesOf(range);
  return {
    from: from > -Infinity ? String(startOf(period, from)) : "all",
    to: range.to && String(startOf(period, to - 1, 1)),
  };
}

/** Returns the period for bars that cover `ms`. A chosen one holds unless it gives too many bars. */
export function periodFor(ms: number, chosen: Period | undefined): Period {
  const usual = ms <= 2.5 * DAY_MS ? "hour" : ms <= 100 * DAY_MS ? "day" : "month";
  return chosen !== undefined && ms / PERIODS[chosen] <= 1_500 ? chosen : usual;
}
