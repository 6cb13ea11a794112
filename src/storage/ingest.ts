/**
 * Tables that publishes become rows of. A database stores and finds rows; buckets, figures and the
 * decoding of payloads that are no text are the business of `src/ingest`.
 */
import type { IngestTable } from "../config/ingest_table.ts";
import type { Message } from "./record.ts";
import type { Figures } from "./tables/figures.ts";

export type { ColumnType, IngestTable } from "../config/ingest_table.ts";

/** A publish as a row of a table: a publish row like the others, so one transaction with them. */
export interface IngestRow {
  readonly kind: "ingest";
  readonly store: IngestStore;
  /** Its place among the tables of the store. */
  readonly table: number;
  readonly message: Message;
  /** Stays 0. */
  offset: number;
}

/** A condition on a column of the table; the value is bound, never written into a statement. */
export interface IngestCondition {
  readonly column: string;
  readonly is: "=" | ">=" | "<=" | ">" | "<";
  readonly value: string | number | bigint;
}

/** A place among the rows of a table, which are read from the newest on. */
export interface IngestPlace {
  /** Epoch ms. */
  readonly receivedAt: number;
  readonly id: number;
}

export interface IngestQuery {
  readonly table: number;
  readonly topic?: string;
  /** Received at or after, and before; epoch ms. */
  readonly from?: number;
  readonly to?: number;
  /** Only what comes behind it. */
  readonly before?: IngestPlace;
  /** On columns of the configuration. */
  readonly conditions: readonly IngestCondition[];
  readonly limit: number;
}

export interface IngestedRow {
  readonly id: number;
  readonly topic: string;
  /** Epoch ms. */
  readonly receivedAt: number;
  readonly messageId: string | null;
  readonly doc: string;
  /** False where another program wrote something else than JSON. */
  readonly isJson: boolean;
}

export interface IngestAnswer {
  /** Newest first. */
  readonly rows: readonly IngestedRow[];
  /**
   * Where the search ended before the table did: at the limit, or at the bound of size or time of an
   * answer. Undefined when there is no more.
   */
  readonly next: IngestPlace | undefined;
}

/** A whole number beyond 2^53 is its digits. Text of a payload is cut at `LONGEST_CELL` characters. */
export type Cell = string | number | null;

export const LONGEST_CELL = 4096;

/** A row is chosen if all of this holds. */
export interface RowChoice {
  /** A topic filter that `_topic` matches. */
  readonly filter?: string;
  /** By column, the values of which it holds one. */
  readonly among: ReadonlyMap<string, readonly (Cell | bigint)[]>;
  readonly conditions: readonly IngestCondition[];
}

export interface IngestScan extends RowChoice {
  /** The name of an ingest table or of a rollup. */
  readonly table: string;
  /** A column that holds a number at or above `from` and below `to`. With `_id`, rows come in its order. */
  readonly time: string;
  readonly from?: number;
  readonly to?: number;
  readonly columns: readonly string[];
  /** Rows that are left out. */
  readonly except?: RowChoice;
  /** A column that is not NULL. */
  readonly present?: string;
  /** Only the rows with the highest time of each group of these columns are needed; others may come too. */
  readonly newestBy?: readonly string[];
}

/** `_id`, the time, then the columns that were asked for. */
export type ScannedRow = readonly [id: number, time: number, ...cells: Cell[]];

export interface RollupState {
  /** The rows up to this `_id` are in its figures. Rows become visible in the order of their ids. */
  readonly upTo: number;
  /** Retention has removed the buckets that begin before this; undefined where it never ran. */
  readonly since: number | undefined;
}

export interface RollupRow {
  readonly bucket: number;
  /** In the order of the rollup's `by` and `values`. */
  readonly group: readonly Cell[];
  readonly figures: readonly (Figures | undefined)[];
}

/** One transaction on a rollup's table and its state. */
export interface RollupChange {
  readonly rollup: string;
  readonly rows: readonly RollupRow[];
  /** Whether they take the place of the stored rows of their bucket and group, or are `merged` into them. */
  readonly replace: boolean;
  readonly state: RollupState;
}

export interface IndexProgress {
  readonly table: string;
  readonly index: string;
  /** From 0 to 1, which means that the index is in use. */
  readonly done: number;
}

/** All calls reject with StorageFailure. */
export interface IngestStore {
  readonly tables: readonly IngestTable[];
  /**
   * Deletes some of the rows received before `before` (epoch ms), the oldest, and of those that earlier runs
   * stamped after `after`; how many, 0 at the end.
   */
  trim(table: number, before: number, after?: number): Promise<number>;
  /** Reads in pieces, so that nothing else waits for long. */
  query(query: IngestQuery): Promise<IngestAnswer>;
  /**
   * The chosen rows in any order, in pieces of some thousands at most, read on connections that serve no
   * client. The work for one piece is bounded, so a piece may be empty. The caller may stop at any piece.
   */
  scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]>;
  /** Deletes rows of an ingest table or a rollup in one transaction; how many there were. */
  remove(table: string, ids: readonly number[]): Promise<number>;
  rollupState(rollup: string): Promise<RollupState>;
  changeRollup(change: RollupChange): Promise<void>;
  /** A new column lacks its values in older rows, and `buildIndexes` fills them in. */
  readonly unfilled?: boolean;
  /** Does a piece of the work on indexes that the start left for later; undefined when none is left. */
  buildIndexes(): Promise<IndexProgress | undefined>;
}
