import type { IngestedRow, IngestPlace, IngestQuery, IngestScan, RollupChange } from "../ingest.ts";

/** One piece of a query. Names of table, columns and indexes come from the configuration. */
export interface IngestRead extends Omit<IngestQuery, "table"> {
  readonly table: string;
  /** Indexes, by their columns with commas between: tried at the first piece, empty for the others. */
  readonly indexes: ReadonlyMap<string, string>;
  /** Rows to look at, newest first. */
  readonly scan: number;
  /** Characters of documents that there is room for; one document always fits. */
  readonly room: number;
}

export interface IngestPiece {
  readonly rows: readonly IngestedRow[];
  /** Where to go on; undefined at the end of the table. */
  readonly next: IngestPlace | undefined;
  /** It ended at `limit` or for want of `room`. */
  readonly full: boolean;
}

export type TableWrite =
  | { readonly op: "removeIngested"; readonly table: string; readonly ids: readonly number[] }
  | { readonly op: "changeRollup"; readonly change: RollupChange }
  | { readonly op: "buildIndexes" };

export type TableRead =
  | { readonly op: "ingested"; readonly read: IngestRead }
  /** The cursor is what the piece before answered with. */
  | { readonly op: "scanIngested"; readonly scan: IngestScan; readonly cursor: unknown }
  | { readonly op: "rollupState"; readonly rollup: string };
