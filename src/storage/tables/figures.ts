/**
 * The aggregates of one numeric column in one time bucket. Two sets of aggregates can be merged.
 */
import type { Rollup } from "../../config/ingest_table.ts";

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

/**
 * The name of the rollup table column that holds the start of a row's time bucket, in Unix
 * milliseconds.
 */
export const BUCKET = "_bucket";

/**
 * Returns the aggregate columns that a rollup table has for these value columns, in the same order
 * as `figureCells`.
 */
export function figureColumns(values: readonly string[]): { name: string; whole: boolean }[] {
  return values.flatMap((value) =>
    FIELDS.map((field) => ({ name: `${value}_${field}`, whole: /count|_at/.test(field) }))
  );
}

/**
 * Flattens aggregates into the cells of a rollup row. An undefined entry means that the column had
 * no numbers in the bucket.
 */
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

export function figuresOf(n: number, at: number): Figures {
  return { count: 1, sum: n, min: n, max: n, first: n, first_at: at, last: n, last_at: at };
}

/**
 * Merges `later` into `into`, which it modifies. `later` must come from rows that were stored
 * later, because storage order decides `first` and `last` when timestamps are equal.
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
 * Returns a rollup's definition as text. It is stored with the rollup, so that aggregates from
 * different definitions are never merged.
 */
export function definitionOf(table: string, { every, timeZone, time, by, values }: Rollup): string {
  return JSON.stringify({ of: table, every, time_zone: timeZone, time, by, values });
}
