/**
 * The database only stores and finds rows. The code in `src/ingest` computes time buckets and
 * aggregates, and decodes binary payloads.
 */
import type { Column, IngestTable } from "../../config/ingest/table.ts";
import type { BorrowedMessage } from "../record.ts";
import type { Correction, Figures } from "../tables/figures.ts";

export type { ColumnType, IngestTable } from "../../config/ingest/table.ts";

/** Committed in one transaction with all other writes of the same publish. */
export interface IngestRow {
  readonly kind: "ingest";
  readonly store: IngestStore;
  /** An index into the list of configured ingest tables. */
  readonly table: number;
  readonly message: BorrowedMessage;
  /**
   * True if this row comes from the same message as the previous row, and goes to the same table.
   * Rows of one message are never treated as duplicates of each other, even if their `unique`
   * columns are equal.
   */
  readonly continues?: boolean;
  /** True if the broker wrote the payload as a JSON object, so that storage need not parse it. */
  readonly isDocument?: boolean;
  /** Always 0. The field exists so that all kinds of write have the same shape. */
  offset: number;
}

/** The value is passed as a bound parameter and never becomes part of the SQL text. */
export interface IngestCondition {
  readonly column: string;
  readonly is: "=" | ">=" | "<=" | ">" | "<";
  readonly value: string | number | bigint;
}

/** A cursor for paging. Rows are read newest first. */
export interface IngestPlace {
  /** In Unix milliseconds. */
  readonly receivedAt: number;
  readonly id: number;
}

export interface IngestQuery {
  readonly table: number;
  readonly topic?: string;
  /** The time of receipt in Unix milliseconds. `from` is inclusive and `to` is exclusive. */
  readonly from?: number;
  readonly to?: number;
  /** The row at which the previous page ended. Only older rows are returned. */
  readonly before?: IngestPlace;
  /** Conditions on the table's configured columns. */
  readonly conditions: readonly IngestCondition[];
  readonly limit: number;
}

export interface IngestedRow {
  readonly id: number;
  readonly topic: string;
  /** In Unix milliseconds. */
  readonly receivedAt: number;
  readonly messageId: string | null;
  readonly doc: string;
  /** False only if another program wrote something other than JSON to the document column. */
  readonly isJson: boolean;
}

export interface IngestAnswer {
  /** Newest first. */
  readonly rows: readonly IngestedRow[];
  /**
   * The cursor for the next page, if the query stopped at its row, size or time limit. Undefined if
   * there are no more rows.
   */
  readonly next: IngestPlace | undefined;
}

/**
 * An integer beyond 2^53 is returned as a string of digits. Payload text is truncated to
 * `LONGEST_CELL` characters.
 */
export type Cell = string | number | null;

/** The `_message_id` of the rows that an import has written. */
export const IMPORTED_ID = "import";

export const LONGEST_CELL = 4096;

/** A row is selected if it meets all of these conditions. */
export interface RowChoice {
  /** A topic filter that the `_topic` column must match. */
  readonly filter?: string;
  /** The allowed values for each column, as in SQL `IN`. */
  readonly among: ReadonlyMap<string, readonly (Cell | bigint)[]>;
  readonly conditions: readonly IngestCondition[];
}

/**
 * A name that a scan with `placed` can list in its `columns`. Its value is that of the column
 * `placed`, or the time of receipt if the row has an early time there (see `isEarlyTime`).
 */
export const PLACED_AT = "placed.at";

/**
 * A name that a scan can list as the last of its `columns`. Its value is the row's whole document,
 * which is valid JSON unless another program wrote the row.
 */
export const DOCUMENT = "whole.doc";

export interface IngestScan extends RowChoice {
  /** An ingest table or a rollup. */
  readonly table: string;
  /**
   * The name of a time column, or `_id`. The scan selects the rows where `from <= value < to` in
   * this column. With `_id`, the scan returns the rows in id order.
   */
  readonly time: string;
  readonly from?: number;
  readonly to?: number;
  readonly columns: readonly string[];
  readonly except?: RowChoice;
  /** The scan skips the rows with these ids. */
  readonly exceptIds?: readonly number[];
  /** The scan skips rows in which this column is NULL. */
  readonly present?: string;
  /**
   * An optimization hint: the caller needs only the newest row for each combination of values in
   * these columns. The scan may still return older rows.
   */
  readonly newestBy?: readonly string[];
  /** An optimization hint: the caller takes these columns as floating-point numbers. */
  readonly aggregated?: readonly string[];
  /** An optimization hint: the caller reads to the end, and writes nothing between the batches. */
  readonly readAhead?: boolean;
  /**
   * An optimization hint: nobody waits for the scan, and it usually finds few rows. It selects by
   * `from` and `to` alone, in a column that has an index.
   */
  readonly background?: boolean;
  /** The TIMESTAMP column that `PLACED_AT` and `early` refer to. */
  readonly placed?: Column;
  /** If true, the scan skips rows in which `PLACED_AT` is NULL. */
  readonly early?: boolean;
}

/** A row of a scan: its `_id`, its time, and then the requested columns. */
export type ScannedRow = readonly [id: number, time: number, ...cells: Cell[]];

export interface RollupState {
  /**
   * The id of the last row of the source table that has been aggregated. No row is missed, because
   * rows become visible in id order.
   */
  readonly upTo: number;
  /** Aggregates older than this time have been deleted. Undefined if retention has never run. */
  readonly since: number | undefined;
  /** The values that were added to the rollup, and whose figures are not complete yet. */
  readonly unfilled?: readonly string[];
  /** The former values, whose figures stay in the rollup's table. */
  readonly removed?: readonly string[];
  /** The values for whose mean over time the rollup's table has a column. */
  readonly held?: readonly string[];
}

/** The starts of the first and the last of some buckets. */
export type BucketSpan = readonly [first: number, last: number];

export interface RollupRow {
  readonly bucket: number;
  /** The values of the GROUP BY columns. They and `figures` are in the configured order. */
  readonly group: readonly Cell[];
  readonly figures: readonly (Figures | undefined)[];
  /** For a correction, the aggregates of the other counted rows that the bucket still has. */
  readonly others?: readonly (Figures | undefined)[];
}

/** Atomically changes a rollup's rows and records how far the source table has been processed. */
export interface RollupChange {
  readonly rollup: string;
  /** The values that `rows` has figures for. By default, they are the configured ones. */
  readonly values?: readonly string[];
  /** The unfilled values that this change completes. */
  readonly filled?: readonly string[];
  readonly rows: readonly RollupRow[];
  /** If true, the rows replace those of the same bucket and group. Otherwise they are merged. */
  readonly replace: boolean;
  /** If set, the rows correct the stored rows in this way, whatever `replace` says. */
  readonly correction?: Correction;
  readonly state: RollupState;
}

export interface IndexProgress {
  readonly table: string;
  readonly index: string;
  /** From 0 to 1. At 1 the index is in use. */
  readonly done: number;
}

/** Every method rejects with a StorageFailure if it fails. */
export interface IngestStore {
  readonly tables: readonly IngestTable[];
  /** The most bytes of a text in an indexed column, if the database has such a limit. */
  readonly longestIndexed?: number;
  /**
   * Deletes one batch of expired rows. Returns the number deleted, or 0 if nothing is left.
   * @param before rows received before this time (Unix ms) are expired
   * @param after a time in the future. A row dated after this time got its date from a wrong clock,
   *   and is deleted too, unless the row was written since the broker started.
   * @param from rows received before this time stay
   */
  trim(table: number, before: number, after?: number, from?: number): Promise<number>;
  /** Says whether a row was received before a time, where a scan would have to start a thread. */
  hasBefore?(table: number, before: number): Promise<boolean>;
  /** Runs a query in small steps, so that it does not block other reads for long. */
  query(query: IngestQuery): Promise<IngestAnswer>;
  /**
   * Yields the selected rows in any order, in batches of at most a few thousand. The scan uses
   * separate database connections, so it does not delay reads for clients. The work per batch is
   * limited, so a batch may be empty. The caller may stop after any batch.
   */
  scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]>;
  /** Deletes rows of an ingest table or a rollup in one transaction, and returns how many. */
  remove(table: string, ids: readonly number[]): Promise<number>;
  /**
   * Returns a number for each of these ingest tables, which changes when a new row is committed.
   * @param background here and below, true if the read may wait for writes
   */
  lastIds(tables: readonly string[], background?: boolean): Promise<number[]>;
  rollupState(rollup: string, background?: boolean): Promise<RollupState>;
  /** Returns the span of the changed buckets whose mean over time has become an estimate. */
  changeRollup(change: RollupChange): Promise<BucketSpan | undefined>;
  /**
   * True while a column that was added to the configuration has not been filled in for all existing
   * rows. Calls to `buildIndexes` fill it in.
   */
  readonly unfilled?: boolean;
  /** Returns the columns of a table that a scan cannot read yet, for that reason. */
  unreadable?(table: string): readonly string[];
  /**
   * Runs one short step of building the missing SQL indexes, which startup does not wait for.
   * Returns the progress, or undefined when no work remains.
   */
  buildIndexes(): Promise<IndexProgress | undefined>;
}
