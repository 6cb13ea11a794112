/** What can be asked of an ingest table, and what comes back. */
import type { Zone } from "../platform/buckets.ts";
import type { Cell, RowChoice } from "../storage/ingest.ts";

export const FIGURES = ["count", "avg", "min", "max", "first", "last", "sum"] as const;
export type Figure = typeof FIGURES[number];

export interface TableQuery {
  readonly kind: "last" | "series";
  readonly table: number;
  readonly choice: RowChoice;
  /** A column of epoch ms, at or after `from` and before `to`. */
  readonly time: string;
  readonly from: number | undefined;
  readonly to: number | undefined;
  /** Each set of values of these columns is a series. */
  readonly by: readonly string[];
  readonly values: readonly string[];
  /** For `last`: each value is the newest that is not NULL, rather than that of the newest row. */
  readonly skipsNull: boolean;
  /** The width of a bucket; undefined for the readings themselves. */
  readonly every: string | undefined;
  readonly zone: Zone;
  readonly figures: readonly Figure[];
}

export interface QueryResult {
  /** The table or rollup that was read. */
  readonly source: string;
  /** Of the cells after the time. */
  readonly columns: readonly string[];
  readonly rows: Iterable<readonly [time: number, ...cells: Cell[]]>;
}

/** A question ran into a bound. No part of an answer is given, because it would look like the whole. */
export class QueryLimitExceeded extends Error {
  constructor(readonly bound: "size" | "time" | "room", message: string) {
    super(message);
  }
}
