/** Collects the rows that a query reads, in the form that each kind of query needs. */
import type { Cell, ScannedRow } from "../../storage/contract/ingest.ts";
import { BYTES_OF_A_PIECE, HeldPieces } from "./held_pieces.ts";
import type { Entry } from "./sorted_runs.ts";
import { combineFigures, Groups, type Kept, Tally } from "./tally.ts";

/** Holds one part of a query's result in memory. */
export interface Collector<T> {
  /** Returns the collected entries in sorted order, and empties the collector. */
  take(): Iterable<Entry<T>>;
  /** The memory that it has not charged, which has a bound of its own. */
  readonly otherBytes?: number;
  /**
   * `into` and `later` are two partial values of the same result row, collected in different parts
   * of a large query.
   */
  combine(into: T, later: T): void;
}

/**
 * Counts the memory of a row that is added to a query result. `cells` is the row's content, and
 * `values` is its number of data points.
 */
export type Charge = (cells: readonly Cell[], values?: number) => void;

export class EveryRow implements Collector<Cell[]> {
  #groups = new Groups<ScannedRow[]>(() => []);

  constructor(private readonly charge: Charge) {}

  add(group: readonly Cell[], row: ScannedRow): void {
    this.charge(row);
    this.#groups.of(group).push(row);
  }

  take(): Iterable<Entry<Cell[]>> {
    const sorted = this.#groups.sorted();
    this.#groups = new Groups(() => []);
    return sorted.values().flatMap(([group, rows]) =>
      rows.sort(inOrder).values().map((row) =>
        [group, row[1], row[0], row.slice(2 + group.length)] as const
      )
    );
  }

  /** Does nothing, because each result row is one table row, which is read only once. */
  combine(): void {}
}

/** Is told of each group whose newest row so far has an id up to `lastEarlyId`. */
export interface EarlyRowWatcher {
  readonly lastEarlyId: number;
  /** `newest[scan]` stays the group's newest row, until the collector is emptied. */
  watch(newest: readonly ScannedRow[], scan: number): void;
}

/**
 * Collects the newest row of each GROUP BY group.
 *
 * A query may scan the table several times. For example, it scans once per column to find each
 * column's newest non-NULL value. So a group keeps one newest row for each scan.
 */
export class NewestRows implements Collector<ScannedRow[]> {
  #groups = new Groups<ScannedRow[]>(() => []);

  constructor(private readonly charge: Charge) {}

  add(group: readonly Cell[], scan: number, row: ScannedRow, watcher?: EarlyRowWatcher): void {
    const newest = this.#groups.of(group);
    const before = newest[scan];
    if (before === undefined) this.charge(row, row.length - 2 - group.length);
    keepNewer(newest, scan, row);
    if (watcher === undefined || newest[scan] !== row || row[0] > watcher.lastEarlyId) return;
    if (before === undefined || before[0] > watcher.lastEarlyId) watcher.watch(newest, scan);
  }

  take(): Iterable<Entry<ScannedRow[]>> {
    const sorted = this.#groups.sorted();
    this.#groups = new Groups(() => []);
    return sorted.values().map(([group, newest]) => [group, 0, 0, newest] as const);
  }

  combine(into: ScannedRow[], later: ScannedRow[]): void {
    later.forEach((row, scan) => keepNewer(into, scan, row));
  }
}

export class Aggregates implements Collector<(Kept | undefined)[]> {
  tally: Tally;
  readonly combine = combineFigures;

  constructor(private readonly charge: Charge, readonly pieces: HeldPieces | null = null) {
    this.tally = new Tally(charge, pieces);
  }

  get otherBytes(): number {
    return (this.pieces?.count ?? 0) * BYTES_OF_A_PIECE;
  }

  take(): Iterable<Entry<(Kept | undefined)[]>> {
    this.pieces?.settle();
    const rows = this.tally.rows();
    this.tally = new Tally(this.charge, this.pieces);
    return rows.map(({ group, bucket, figures }) => [group, bucket, 0, [...figures]] as const);
  }
}

/** Also computes the means over time. */
export class HeldAggregates extends Aggregates {
  constructor(charge: Charge) {
    super(charge, new HeldPieces());
  }
}

function keepNewer(newest: ScannedRow[], scan: number, row: ScannedRow): void {
  if (newest[scan] === undefined || inOrder(row, newest[scan]) >= 0) newest[scan] = row;
}

export function inOrder(a: ScannedRow, b: ScannedRow): number {
  return a[1] - b[1] || a[0] - b[0];
}
