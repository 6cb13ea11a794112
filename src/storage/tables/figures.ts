/**
 * Stores and merges aggregates, such as the count, sum, minimum and maximum of a numeric column
 * over a time interval.
 */
import type { RollupChange, RollupRow } from "../contract/ingest.ts";

export interface Figures {
  count: number;
  sum: number;
  min: number;
  max: number;
  first: number;
  first_at: number;
  last: number;
  last_at: number;
}

const FIELDS = ["count", "sum", "min", "max", "first", "first_at", "last", "last_at"] as const;

/** The column of a rollup that holds the start of a bucket, in Unix milliseconds. */
export const BUCKET = "_bucket";

export function figureColumns(values: readonly string[]): { name: string; whole: boolean }[] {
  return values.flatMap((value) =>
    FIELDS.map((field) => ({ name: `${value}_${field}`, whole: /count|_at/.test(field) }))
  );
}

/** An undefined item in `all` means that the column had no numbers in the time bucket. */
export function figureCells(all: readonly (Figures | undefined)[]): (number | null)[] {
  return all.flatMap((figures) => FIELDS.map((field, i) => figures?.[field] ?? (i ? null : 0)));
}

export function readFigures(cells: readonly unknown[]): (Figures | undefined)[] {
  const all: (Figures | undefined)[] = [];
  for (let at = 0; at < cells.length; at += FIELDS.length) {
    const [count, sum, min, max, first, first_at, last, last_at] = cells.slice(at) as number[];
    all.push(count > 0 ? { count, sum, min, max, first, first_at, last, last_at } : undefined);
  }
  return all;
}

/**
 * The source rows of `later` must have been stored after those of `into`. If timestamps are equal,
 * this order decides which value is `first` or `last`.
 */
export function merged(into: Figures | undefined, later: Figures | undefined): Figures | undefined {
  if (into === undefined || later === undefined) return into ?? later;
  into.count += later.count;
  into.sum += later.sum;
  into.min = Math.min(into.min, later.min);
  into.max = Math.max(into.max, later.max);
  if (later.first_at < into.first_at) {
    into.first = later.first;
    into.first_at = later.first_at;
  }
  if (later.last_at >= into.last_at) {
    into.last = later.last;
    into.last_at = later.last_at;
  }
  return into;
}

/**
 * - `withdraw` takes source rows out of a bucket.
 * - `complete` adds source rows, unless the bucket already counts as many rows as its table has.
 * - `refill` replaces figures by those of all stored rows, unless that would lose deleted rows.
 */
export type Correction = "withdraw" | "complete" | "refill";

/** Returns the columns that a change reads and writes. Those of removed values come last. */
export function changedColumns(configured: readonly string[], change: RollupChange): string[] {
  const { values = configured, state: { removed = [] } } = change;
  return figureColumns([...new Set([...values, ...removed])]).map(({ name }) => name);
}

/**
 * Returns the aggregates that a row of a rollup has after a change. If all of them are undefined,
 * the row must be deleted.
 * @param stored the row's cells in `columns`, or an empty list if there is no row yet
 */
export function changedFigures(
  columns: readonly string[],
  stored: readonly unknown[],
  { figures, others = [] }: RollupRow,
  { replace, correction }: RollupChange,
): readonly (Figures | undefined)[] {
  const olds = readFigures(stored);
  return Array.from({ length: columns.length / FIELDS.length }, (_, i) => {
    const own = figures[i];
    if (correction === "refill") return refilled(olds[i], own);
    if (correction === "withdraw") return withdrawn(olds[i], own, others[i]);
    if (correction === "complete") return completed(olds[i], own, others[i]);
    return replace ? own : merged(olds[i], own);
  });
}

function countOf(figures: Figures | undefined): number {
  return figures?.count ?? 0;
}

/**
 * If the bucket also counts deleted rows, it cannot be computed again. Its count and sum are then
 * still exact, but its minimum and maximum may stay those of a withdrawn row.
 */
function withdrawn(stored?: Figures, gone?: Figures, others?: Figures): Figures | undefined {
  if (stored === undefined || gone === undefined) return stored;
  if (stored.count <= gone.count + countOf(others)) return others;
  const rest = { ...stored, count: stored.count - gone.count, sum: stored.sum - gone.sum };
  if (gone.last_at >= stored.last_at) {
    rest.last = others?.last ?? stored.first;
    rest.last_at = others?.last_at ?? stored.first_at;
  }
  if (gone.first_at <= stored.first_at) {
    rest.first = others?.first ?? rest.last;
    rest.first_at = others?.first_at ?? rest.last_at;
  }
  return rest;
}

function completed(stored?: Figures, own?: Figures, others?: Figures): Figures | undefined {
  if (countOf(stored) >= countOf(own) + countOf(others)) return stored;
  return merged(countOf(stored) < countOf(others) ? { ...others! } : stored, own);
}

function refilled(stored?: Figures, own?: Figures): Figures | undefined {
  if (stored === undefined || own === undefined) return stored ?? own;
  if (stored.last_at < own.first_at) return merged(stored, own);
  return stored.first_at < own.first_at && stored.count > own.count ? stored : own;
}
