import type { Column } from "../../../config/ingest/table.ts";
import type {
  IngestedRow,
  IngestPlace,
  IngestQuery,
  IngestScan,
  RollupChange,
} from "../../contract/ingest.ts";

/** The table, column and index names come from the configuration. */
export interface IngestRead extends Omit<IngestQuery, "table"> {
  readonly table: string;
  /**
   * The SQL indexes that this request may use. The map goes from a comma-separated list of columns
   * to the name of the index on those columns.
   *
   * Only the first request of a query tries the indexes. If they do not help, further requests scan
   * the table, and get an empty map.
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
  /** The row after which the query continues, or undefined at the end of the table. */
  readonly next: IngestPlace | undefined;
  /** True if the read reached the maximum number of rows or the maximum result size. */
  readonly full: boolean;
}

export type TableWrite =
  | { readonly op: "removeIngested"; readonly table: string; readonly ids: readonly number[] }
  | { readonly op: "changeRollup"; readonly change: RollupChange }
  | { readonly op: "buildIndexes" };

export type TableRead =
  | { readonly op: "ingested"; readonly read: IngestRead }
  /** `cursor` comes from the reply for the previous batch. */
  | {
    readonly op: "scanIngested";
    readonly scan: IngestScan;
    readonly cursor: unknown;
    readonly columns?: readonly Column[];
  }
  | { readonly op: "documents"; readonly table: string; readonly ids: readonly number[] }
  | { readonly op: "shortReads"; readonly reads: readonly ShortRead[] }
  | RollupRead;

export type RollupRead =
  | { readonly op: "lastIds"; readonly tables: readonly string[] }
  | { readonly op: "rollupState"; readonly rollup: string };

export type RangeScan = Pick<IngestScan, "table" | "time" | "from" | "to" | "columns" | "placed">;

/** A read that takes so little time that the writer may run it. */
export type ShortRead = RollupRead | { readonly op: "fewRows" } & RangeScan;

/** The bits of a packed row's `extra`, which stand for the fields of an `IngestRow`. */
export const CONTINUES = 1;
export const IS_DOCUMENT = 2;
