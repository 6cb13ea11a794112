/**
 * Stores and merges aggregates, such as the count, sum, minimum and maximum of a numeric column
 * over a time interval.
 */
import type { BucketSpan, RollupChange, RollupRow } from "../contract/ingest.ts";
import { extend, heldColumn, type HeldSpan } from "./held.ts";

export interface Figures extends HeldSpan {
  count: number;
  sum: number;
  min: number;
  max: number;
  first: number;
}

const FIELDS = ["count", "sum", "min", "max", "first", "first_at", "last", "last_at"] as const;

/** The column of a rollup that holds the start of a bucket, in Unix milliseconds. */
export const BUCKET = "_bucket";

export function figureColumns(values: readonly string[]): { name: string; whole: boolean }[] {
  return values.flatMap((value) =>
    FIELDS.map((field) => ({ name: `${value}_${field}`, whole: /count|_at/.test(field) }))
  );
}

/** The columns of some values of a rollup. Those for the means over time come last. */
export interface FigureLayout {
  readonly columns: readonly string[];
  /** Says for each value whether it has a column for its mean over time. */
  readonly hasHeld: readonly boolean[];
}

/** @param held the values that have a column for their mean over time */
export function layoutOf(values: readonly string[], held: readonly string[] = []): FigureLayout {
  const hasHeld = values.map((value) => held.includes(value));
  const means = values.filter((_, i) => hasHeld[i]).map(heldColumn);
  return { columns: [...figureColumns(values).map(({ name }) => name), ...means], hasHeld };
}

/** An undefined item in `all` means that the column had no numbers in the time bucket. */
export function figureCells(
  all: readonly (Figures | undefined)[],
  { hasHeld }: FigureLayout,
): (number | null)[] {
  const cells = all.flatMap((figures) =>
    FIELDS.map((field, i) => figures?.[field] ?? (i ? null : 0))
  );
  all.forEach((each, i) => hasHeld[i] && cells.push(each?.isEstimate === false ? each.held : null));
  return cells;
}

/** @param start the position of the first figure in `cells` */
export function readFigures(
  cells: readonly unknown[],
  { hasHeld }: FigureLayout,
  start = 0,
): (Figures | undefined)[] {
  const numbers = cells as number[];
  let heldAt = start + hasHeld.length * FIELDS.length;
  return hasHeld.map((has, i) => {
    const at = start + i * FIELDS.length;
    const held = has ? numbers[heldAt++] : undefined;
    const count = numbers[at];
    if (!(count > 0)) return undefined;
    const [sum, min, max] = [numbers[at + 1], numbers[at + 2], numbers[at + 3]];
    // A stored mean that lies outside the range was not updated together with the other figures.
    const isEstimate = typeof held !== "number" || held < min || held > max;
    return {
      count,
      sum,
      min,
      max,
      first: numbers[at + 4],
      first_at: numbers[at + 5],
      last: numbers[at + 6],
      last_at: numbers[at + 7],
      held: isEstimate ? sum / count : held,
      isEstimate,
    };
  });
}

export function widened(span: BucketSpan | undefined, bucket: number): BucketSpan {
  return [Math.min(bucket, span?.[0] ?? bucket), Math.max(bucket, span?.[1] ?? bucket)];
}

/**
 * The source rows of `later` must have been stored after those of `into`. If timestamps are equal,
 * this order decides which value is `first` or `last`.
 */
export function merged(into: Figures | undefined, later: Figures | undefined): Figures | undefined {
  if (into === undefined || later === undefined) return into ?? later;
  // A later row also follows a reading of the same time, so it may not end where `into` begins.
  const isEarlier = later.first_at < into.first_at;
  const touches = isEarlier && later.last_at === into.first_at;
  const { first_at, last, last_at, held, isEstimate } = isEarlier ? later : into;
  const span = { first_at, last, last_at, held, isEstimate: isEstimate || touches };
  extend(span, isEarlier ? into : later);
  if (later.count > 0) {
    into.held = into.count > 0 ? span.held : later.held;
    into.isEstimate = into.count > 0 ? span.isEstimate : later.isEstimate;
  }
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
 * - `hold` takes only the mean over time, and only if the bucket still has all its rows.
 */
export type Correction = "withdraw" | "complete" | "refill" | "hold";

/** Computes the rows that one change of a rollup writes. */
export class ChangedRows {
  /** The columns that the change reads and writes. Removed values follow the others. */
  readonly layout: FigureLayout;
  /** The buckets so far whose mean over time has become an estimate, and is not stored. */
  estimated: BucketSpan | undefined;

  constructor(configured: readonly string[], private readonly change: RollupChange) {
    const { values = configured, state: { removed = [], held } } = change;
    this.layout = layoutOf([...new Set([...values, ...removed])], held);
  }

  /**
   * Returns the cells of a row after the change, or undefined if the row must be deleted.
   * @param stored the row's cells in the layout, or an empty list if there is no row yet
   */
  cellsOf(row: RollupRow, stored: readonly unknown[]): (number | null)[] | undefined {
    const { layout, change: { replace, correction } } = this;
    const { bucket, figures, others = [] } = row;
    const olds = readFigures(stored, layout);
    // An estimate is reported once, since a repair that has failed would fail again.
    const wasExact = olds.map((old, i) => layout.hasHeld[i] && !old?.isEstimate);
    const all = olds.map((old, i) => {
      const own = figures[i];
      if (correction === "hold") return reheld(old, own);
      if (correction === "refill") return refilled(old, own);
      if (correction === "withdraw") return withdrawn(old, own, others[i]);
      if (correction === "complete") return completed(old, own, others[i]);
      return replace ? own : merged(old, own);
    });
    if (all.some((each, i) => each?.isEstimate && wasExact[i])) {
      this.estimated = widened(this.estimated, bucket);
    }
    return all.some(Boolean) ? figureCells(all, layout) : undefined;
  }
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
  const count = stored.count - gone.count;
  const rest = { ...stored, count, sum: stored.sum - gone.sum, isEstimate: true };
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

function reheld(stored?: Figures, own?: Figures): Figures | undefined {
  const isWhole = own !== undefined && stored?.count === own.count &&
    stored.first_at === own.first_at && stored.last_at === own.last_at;
  return isWhole ? { ...stored, held: own.held, isEstimate: own.isEstimate } : stored;
}

function refilled(stored?: Figures, own?: Figures): Figures | undefined {
  if (stored === undefined || own === undefined) return stored ?? own;
  if (stored.last_at < own.first_at) return merged(stored, own);
  return stored.first_at < own.first_at && stored.count > own.count ? stored : own;
}
