// Chooses how a column is asked for: the buckets, and a rollup if that is faster or alone has the data.
import { localZone, type Retention } from "../figures.ts";
import type { Rollup, SelectedTable } from "../open_table.ts";
import { type Query, state } from "../state.ts";
import {
  DAY_MS,
  HOUR_MS,
  type Period,
  periodFor,
  PERIODS,
  type PlotRange,
  type PlotSource,
  rangeQuery,
  startOf,
  timesOf,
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
  /** True if only a rollup has the start of the range. */
  readonly needsRollup: boolean;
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

function cutoffOf({ retention }: SelectedTable): number {
  return state.me.now_ms - (retention?.period_ms ?? Infinity);
}

/** An open range ends about a day from now, so that a row from the far future does not stretch it. */
function openEnd({ from }: PlotRange): number | undefined {
  return from === "all" ? undefined : (Math.ceil(state.me.now_ms / HOUR_MS) + 24) * HOUR_MS;
}

/** Widens a range to a rollup's buckets. A part of one would be read from rows that may be gone. */
function alignedRange(range: PlotRange, { every_ms: width, time_zone }: Rollup): Query {
  const [from, to] = timesOf(range);
  const edge = (at: number, round: (value: number) => number) =>
    width < DAY_MS
      ? round(at / width) * width
      : new Date(round(at / DAY_MS) * DAY_MS).toISOString().slice(0, 10);
  return {
    from: from > -Infinity ? edge(from, Math.floor) : undefined,
    to: range.to ? edge(to, Math.ceil) : openEnd(range),
    time_zone,
  };
}

/**
 * @param first the time of the first value, if an earlier answer has shown it
 * @param isFew is true if that answer had so few readings that a rollup would save nothing
 */
export function linesPlan(
  table: SelectedTable,
  source: PlotSource,
  range: PlotRange,
  first: number,
  isFew: boolean,
): SeriesPlan {
  const [chosenFrom, to] = timesOf(range);
  const [from, cutoff] = [Math.max(chosenFrom, first), cutoffOf(table)];
  const serving = servingRollups(table, source, from);
  const fitting = BUCKETS.filter(([, ms]) => (to - from) / ms <= MOST_BUCKETS || ms === DAY_MS);
  const rollup = from < cutoff
    ? serving[0]
    : serving.find((each) =>
      keepsDevicesApart(each, table) &&
      (fitting[0][1] % each.every_ms === 0 ||
        !isFew && (to - from) / each.every_ms >= ENOUGH_BUCKETS)
    );
  const [every, ms] = rollup === undefined
    ? fitting[0]
    : fitting.find(([, ms]) => ms % rollup.every_ms === 0) ?? [rollup.every, rollup.every_ms];
  // The rollup has shown that there is nothing older, so the answer needs no warning of that.
  const start = serving.length > 0 && chosenFrom < cutoff && chosenFrom < first &&
    Math.min(first, Math.ceil(cutoff / HOUR_MS) * HOUR_MS);
  const times = rollup ? alignedRange(range, rollup) : {
    from: start || rangeQuery(range).from,
    to: range.to ?? openEnd(range),
    time_zone: localZone,
  };
  return {
    id: `lines ${every} ${rollup?.table}`,
    route: `${table.route}/series`,
    query: { ...times, every, figures: "count,avg,min,max,last" },
    by: rollup?.by ?? ["_topic", ...table.items],
    ms,
    needsRollup: rollup !== undefined && from < cutoff,
  };
}

/** @param usesRollupZone is true if the periods must be those of the rollup's time zone */
export function barsPlan(
  table: SelectedTable,
  source: PlotSource,
  range: PlotRange,
  first: number,
  usesRollupZone: boolean,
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
  const whole = {
    from: chosenFrom > -Infinity ? String(startOf(per, chosenFrom)) : "all",
    to: range.to && String(startOf(per, to - 1, 1)),
  };
  const times = usesRollupZone && rollup
    ? alignedRange(whole, rollup)
    : { ...rangeQuery(whole), to: whole.to ?? openEnd(range), time_zone: localZone };
  const every = { hour: "1h", day: "1d", month: "1mo" }[per];
  return {
    id: `bars ${every} ${times.time_zone}`,
    route: `${table.route}/series`,
    query: { ...times, every, figures: "count,min,max,last,increase" },
    by: rollup?.by ?? ["_topic", ...table.items],
    ms: PERIODS[per],
    per,
    needsRollup,
  };
}

export function changesPlan({ route, items }: SelectedTable, range: PlotRange): SeriesPlan {
  const query = { ...rangeQuery(range), to: range.to ?? openEnd(range), limit: MOST_CHANGES };
  const by = ["_topic", ...items];
  return { id: "changes", route: `${route}/changes`, query, by, ms: 0, needsRollup: false };
}
