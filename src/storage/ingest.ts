/**
 * The storage interface for ingest tables, which store publishes as SQL rows. The database only
 * stores and finds rows. `src/ingest` computes time buckets and aggregates, and decodes binary
 * payloads.
 */
import type { IngestTable } from "../config/ingest_table.ts";
import type { Message } from "./record.ts";
import type { Figures } from "./tables/figures.ts";

export type { ColumnType, IngestTable } from "../config/ingest_table.ts";

/** Adds a publish to an ingest table, in the same transaction as the other rows of the publish. */
export interface IngestRow {
  readonly kind: "ingest";
  readonly store: IngestStore;
  /** The table's index in `IngestStore.tables`. */
  readonly table: number;
  readonly message: Message;
  /** Always 0, because ingest rows get no offset. */
  offset: number;
}

/**
 * A condition on a table column. The value is passed as a bound parameter and never becomes part of
 * the SQL text.
 */
export interface IngestCondition {
  readonly column: string;
  readonly is: "=" | ">=" | "<=" | ">" | "<";
  readonly value: string | number | bigint;
}

/** A paging cursor in an ingest table. Rows are read newest first. */
export interface IngestPlace {
  /** The time when the row was received, in Unix milliseconds. */
  readonly receivedAt: number;
  readonly id: number;
}

export interface IngestQuery {
  readonly table: number;
  readonly topic?: string;
  /** The range of receipt times in Unix milliseconds. `from` is inclusive and `to` is exclusive. */
  readonly from?: number;
  readonly to?: number;
  /** The paging cursor. Only rows older than it are returned. */
  readonly before?: IngestPlace;
  /** Conditions on the table's configured columns. */
  readonly conditions: readonly IngestCondition[];
  readonly limit: number;
}

export interface IngestedRow {
  readonly id: number;
  readonly topic: string;
  /** The time when the row was received, in Unix milliseconds. */
  readonly receivedAt: number;
  readonly messageId: string | null;
  readonly doc: string;
  /** False if another program wrote a `doc` that is not valid JSON. */
  readonly isJson: boolean;
}

export interface IngestAnswer {
  /** The matching rows, newest first. */
  readonly rows: readonly IngestedRow[];
  /**
   * The cursor for the next page, if the query stopped at its row, size or time limit. Undefined if
   * there are no more rows.
   */
  readonly next: IngestPlace | undefined;
}

/**
 * A value read from a table. An integer beyond 2^53 is returned as a string of digits. Payload text
 * is truncated to `LONGEST_CELL` characters.
 */
export type Cell = string | number | null;

export const LONGEST_CELL = 4096;

/** Selects the rows that meet all of these conditions. */
export interface RowChoice {
  /** A topic filter that the `_topic` column must match. */
  readonly filter?: string;
  /** The allowed values for each column, as in SQL `IN`. */
  readonly among: ReadonlyMap<string, readonly (Cell | bigint)[]>;
  readonly conditions: readonly IngestCondition[];
}

export interface IngestScan extends RowChoice {
  /** The name of an ingest table or of a rollup. */
  readonly table: string;
  /**
   * The numeric column whose value must be at least `from` and less than `to`. If it is `_id`, rows
   * are returned in `_id` order.
   */
  readonly time: string;
  readonly from?: number;
  readonly to?: number;
  readonly columns: readonly string[];
  /** Selects rows to exclude from the scan. */
  readonly except?: RowChoice;
  /** The name of a column that must not be NULL. */
  readonly present?: string;
  /**
   * A hint that the caller needs only the newest rows of each group, grouped by these columns. The
   * scan may still return other rows.
   */
  readonly newestBy?: readonly string[];
}

/** A row of a scan: its `_id`, its time, and then the requested columns. */
export type ScannedRow = readonly [id: number, time: number, ...cells: Cell[]];

export interface RollupState {
  /**
   * The highest `_id` that the rollup's aggregates include. Rows become visible in the order of
   * their ids.
   */
  readonly upTo: number;
  /**
   * Retention has removed the buckets that begin before this time. Undefined if retention has never
   * run.
   */
  readonly since: number | undefined;
}

export interface RollupRow {
  readonly bucket: number;
  /**
   * The group's key, in the order of the rollup's `by` columns. `figures` follows the order of its
   * `values` columns.
   */
  readonly group: readonly Cell[];
  readonly figures: readonly (Figures | undefined)[];
}

/** An atomic update of a rollup's table and state. */
export interface RollupChange {
  readonly rollup: string;
  readonly rows: readonly RollupRow[];
  /**
   * If true, `rows` replace the stored rows with the same bucket and group. Otherwise they are
   * merged into them.
   */
  readonly replace: boolean;
  readonly state: RollupState;
}

export interface IndexProgress {
  readonly table: string;
  readonly index: string;
  /** The progress from 0 to 1. At 1 the index is in use. */
  readonly done: number;
}

/** Stores and queries ingest tables. Every method rejects with a StorageFailure if it fails. */
export interface IngestStore {
  readonly tables: readonly IngestTable[];
  /**
   * Deletes one batch of the oldest rows received before `before` (Unix ms). It also deletes rows
   * from earlier runs whose timestamp is later than `after`. Returns the number deleted, which is 0
   * when none remain.
   */
  trim(table: number, before: number, after?: number): Promise<number>;
  /** Runs a query in small steps, so that it does not block other reads for long. */
  query(query: IngestQuery): Promise<IngestAnswer>;
  /**
   * Yields the selected rows in any order, in batches of at most a few thousand. It reads on
   * connections that do not serve clients. The work per batch is limited, so a batch may be empty.
   * The caller may stop after any batch.
   */
  scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]>;
  /**
   * Deletes rows of an ingest table or a rollup in one transaction. Returns the number of rows
   * deleted.
   */
  remove(table: string, ids: readonly number[]): Promise<number>;
  rollupState(rollup: string): Promise<RollupState>;
  changeRollup(change: RollupChange): Promise<void>;
  /** True if a new column has no values yet in older rows. `buildIndexes` fills them in. */
  readonly unfilled?: boolean;
  /**
   * Does one step of the index building that was deferred at startup. Returns undefined when no
   * work remains.
   */
  buildIndexes(): Promise<IndexProgress | undefined>;
}
