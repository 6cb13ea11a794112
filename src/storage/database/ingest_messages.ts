import type { IngestedRow, IngestPlace, IngestQuery, IngestScan, RollupChange } from "../ingest.ts";

/**
 * One step of a query on an ingest table. The names of the table, columns and indexes come from the
 * configuration.
 */
export interface IngestRead extends Omit<IngestQuery, "table"> {
  readonly table: string;
  /**
   * The names of the indexes that the query may use, keyed by their comma-separated columns. A
   * query runs in steps and tries indexes only in the first step, so the map is empty in later
   * steps.
   */
  readonly indexes: ReadonlyMap<string, string>;
  /** The maximum number of rows to examine, newest first. */
  readonly scan: number;
  /**
   * The maximum total length of the JSON documents in the returned rows, in characters. The first
   * row is returned even if it is longer.
   */
  readonly room: number;
}

export interface IngestPiece {
  readonly rows: readonly IngestedRow[];
  /**
   * The row after which the next step of the query continues, or undefined at the end of the table.
   */
  readonly next: IngestPlace | undefined;
  /**
   * True if this step of the query stopped because it reached the maximum number of rows or the
   * maximum result size.
   */
  readonly full: boolean;
}

export type TableWrite =
  | { readonly op: "removeIngested"; readonly table: string; readonly ids: readonly number[] }
  | { readonly op: "changeRollup"; readonly change: RollupChange }
  | { readonly op: "buildIndexes" };

export type TableRead =
  | { readonly op: "ingested"; readonly read: IngestRead }
  /** Reads one batch of a scan. `cursor` is the value that the previous batch returned. */
  | { readonly op: "scanIngested"; readonly scan: IngestScan; readonly cursor: unknown }
  | { readonly op: "rollupState"; readonly rollup: string };
