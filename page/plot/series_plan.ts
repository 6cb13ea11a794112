// Chooses how a column is asked for: the buckets, and a rollup if that is faster or alone has the data.
import { localTime, localZone, type Retention } from "../figures.ts";
import type { Rollup, SelectedTable } from "../open_table.ts";
import { type Query, state } from "../state.ts";
import type { TimeSpan } from "./picture.ts";
import {
  DAY_MS,
  figureOf,
  HOUR_MS,
  type Period,
  periodFor,
  PERIODS,
  type PlotRange,
  type PlotSource,
  rangeQuery,
  timesOf,
  wholePeriods,
} from "./plot.ts";

/** The bucket lengths of a measurement. Each divides a day, so rollups can serve it. */
const BUCKETS: readonly (readonly [every: string, ms: number])[] = [
  ["1s", 1_000],
  ["10s", 10_000],
  ["1m", 60_000],
  ["5m", 300_000],
  ["15m", 900_000],
  ["1h", HOUR_MS],
  ["6h", 6 * HOUR_MS],
  ["1d", DAY_MS],
];
const MOST_BUCKETS = 800;

/** A rollup that has this many buckets in a range gives a good picture. */
const ENOUGH_BUCKETS = 60;

/** Up to this many readings are quick to read from the rows, which give a finer picture. */
const FEW_READINGS = 4_000;

/** Up to this many are read from the rows if only those give local days. */
const MOST_READINGS = 600_000;

/** The most changes that are asked for. */
export const MOST_CHANGES = 2_000;

export interface SeriesPlan {
  /** Plans with the same id give the same picture. */
  readonly id: string;
  readonly route: string;
  readonly query: Query;
  /** The columns that tell the lines apart. */
  readonly by: readonly string[];
  readonly ms: number;
  readonly per?: Period;
  /** True if a rollup shows when the values begin. */
  readonly hasRollup: boolean;
}

export function timeColumnOf({ columns }: SelectedTable, source: PlotSource): string | undefined {
  return source.time ? undefined : columns.find(({ type }) => type === "TIMESTAMP")?.name;
}

/** Returns the rollups that have the source's values, with those that reach back furthest first. */
function servingRollups(table: SelectedTable, source: PlotSource, from: number): Rollup[] {
  const { items: [item], selection } = table;
  const reach = (kept: Retention | null) =>
    Math.min(state.me.now_ms - from, kept?.period_ms ?? 1e15);
  const time = timeColumnOf(table, source) ?? "_received_at";
  const isSelected = selection[`${item}.eq`] !== undefined;
  return table.rollups.filter((each) =>
    each.time === time && each.values.includes(source.field) &&
    (!isSelected || each.by.includes(item))
  ).sort((a, b) =>
    reach(b.retention) - reach(a.retention) || Number(b.per_topic) - Number(a.per_topic) ||
    a.every_ms - b.every_ms
  );
}

function keepsDevicesApart({ per_topic, by }: Rollup, { items }: SelectedTable): boolean {
  return per_topic && items.every((item) => by.includes(item));
}

export function cutoffOf({ retention }: SelectedTable | Rollup): number {
  return state.me.now_ms - (retention?.period_ms ?? Infinity);
}

/** An open range ends about a day from now, so that a row from the far future does not stretch it. */
function openEnd({ from }: PlotRange): number | undefined {
  return from === "all" ? undefined : (Math.ceil(state.me.now_ms / HOUR_MS) + 24) * HOUR_MS;
}

/** Returns a time zone's offsets from UTC, today and on each day of the last year. */
function offsetsOf(timeZone: string): number[] {
  const format = new Intl.DateTimeFormat("sv", {
    timeZone,
    dateStyle: "short",
    timeStyle: "short",
  });
  return Array.from({ length: 366 }, (_, i) => (Math.floor(state.me.now_ms / DAY_MS) - i) * DAY_MS)
    .map((at) => Date.parse(`${format.format(at).replace(" ", "T")}Z`) - at);
}

/** Returns the local time zone, or else the nearest whose days consist of the rollup's buckets. */
function zoneFor({ every_ms: width, time_zone }: Rollup): string {
  const [local, own] = [localZone, time_zone].map(offsetsOf);
  if (local.every((offset, i) => (offset - own[i]) % width === 0)) return localZone;
  if (width >= DAY_MS || own.some((offset) => (offset - own[0]) % width !== 0)) return time_zone;
  const offset = own[0] + Math.round((local[0] - own[0]) / width) * width;
  return (offset < 0 ? "-" : "+") + new Date(Math.abs(offset)).toISOString().slice(11, 16);
}

/**
 * Widens a range to whole days, or to the buckets of the rollup that must answer. A part of one
 * would be read from rows that may be gone.
 */
function alignedRange(range: PlotRange, bucketMs: number, rollup?: Rollup): Query {
  const hasDays = bucketMs > HOUR_MS;
  const [from, to] = timesOf(hasDays ? wholePeriods("day", range) : range);
  const [width, offset] = rollup ? [rollup.every_ms, offsetsOf(rollup.time_zone)[0]] : [1, 0];
  const edge = (at: number, round: (value: number) => number) =>
    hasDays ? localTime(at).slice(0, 10) : round((at + offset) / width) * width - offset;
  return {
    from: from > -Infinity ? edge(from, Math.floor) : undefined,
    to: range.to ? edge(to, Math.ceil) : openEnd(range),
    time_zone: rollup ? zoneFor(rollup) : localZone,
  };
}

/** Returns the times that a plan asks for, up to `now`. A date is taken for a local one. */
export function spanOf({ query }: SeriesPlan, now: number): TimeSpan {
  const [from = -Infinity, to = now] = [query.from, query.to]
    .map((at) => typeof at === "string" ? Date.parse(`${at}T00:00`) : at as number | undefined);
  return { from, to: Math.min(to, now) };
}

/**
 * @param first the time of the first value, if an earlier answer has shown it
 * @param readings the number of readings in that answer
 */
export function linesPlan(
  table: SelectedTable,
  source: PlotSource,
  range: PlotRange,
  first: number,
  readings: number,
): SeriesPlan {
  const [chosenFrom, to] = timesOf(range);
  const from = Math.max(chosenFrom, first);
  const cutoff = cutoffOf(table);
  const serving = servingRollups(table, source, from);
  const fitting = BUCKETS.filter(([, ms]) => (to - from) / ms <= MOST_BUCKETS || ms === DAY_MS);
  const rollup = from < cutoff
    ? serving[0]
    : serving.find((each) =>
      keepsDevicesApart(each, table) &&
      (fitting[0][1] % each.every_ms === 0 ||
        readings > FEW_READINGS && (to - from) / each.every_ms >= ENOUGH_BUCKETS)
    );
  const [every, ms] = rollup === undefined
    ? fitting[0]
    : fitting.find(([, ms]) => ms % rollup.every_ms === 0) ?? [rollup.every, rollup.every_ms];
  const mayReadRows = ms > HOUR_MS && from >= cutoff && readings <= MOST_READINGS;
  const times = alignedRange(range, ms, mayReadRows ? undefined : rollup);
  return {
    id: `lines ${every} ${rollup?.table} ${times.time_zone}`,
    route: `${table.route}/series`,
    query: { ...times, every, figures: "count,sum,min,max,last,held,first_at,last_at" },
    by: rollup?.by ?? ["_topic", ...table.items],
    ms,
    hasRollup: serving.length > 0,
  };
}

export function barsPlan(
  table: SelectedTable,
  source: PlotSource,
  range: PlotRange,
  first: number,
  isCounter: boolean,
): SeriesPlan {
  const [chosenFrom, to] = timesOf(range);
  const from = Math.max(chosenFrom, first);
  const serving = servingRollups(table, source, from);
  const needsRollup = serving.length > 0 && from < cutoffOf(table);
  const rollup = needsRollup ? serving[0] : serving.find((each) => keepsDevicesApart(each, table));
  let per = periodFor(to - from, range.per);
  if (needsRollup && rollup!.every_ms > PERIODS[per]) {
    per = rollup!.every_ms > DAY_MS ? "month" : "day";
  }
  const times = alignedRange(
    wholePeriods(per, range),
    PERIODS[per],
    needsRollup ? rollup : undefined,
  );
  const every = { hour: "1h", day: "1d", month: "1mo" }[per];
  return {
    id: `bars ${every} ${times.time_zone}`,
    route: `${table.route}/series`,
    query: {
      ...times,
      every,
      figures: `count,sum,min,max,last${isCounter ? `,first,${figureOf(source)}` : ""}`,
    },
    by: rollup?.by ?? ["_topic", ...table.items],
    ms: PERIODS[per],
    per,
    hasRollup: serving.length > 0,
  };
}

export function changesPlan({ route, items, single }: SelectedTable, range: PlotRange): SeriesPlan {
  const to = range.to ?? openEnd(range);
  const query = { ...rangeQuery(range), to, limit: MOST_CHANGES, _runs: single ? "nulls" : 1 };
  const by = ["_topic", ...items];
  return { id: "changes", route: `${route}/changes`, query, by, ms: 0, hasRollup: false };
}
