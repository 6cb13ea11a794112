/** What only the worker threads of a SQLite file are asked, and what they answer. */
import type { Nanoseconds } from "../../platform/clock.ts";
import type { StoreSpec } from "../contract.ts";
import type {
  OpenedContents,
  PackedPublishes,
  ReadRequest,
  ResetLog,
  WriteGroup,
} from "../database/messages.ts";
import type { IngestTable } from "../ingest.ts";

export interface OpenWriter {
  readonly ask: "open";
  readonly filePath: string;
  readonly revision: string;
  readonly now: Nanoseconds;
  readonly stores: readonly StoreSpec[];
  /** Bytes; undefined for no bound. */
  readonly maxBytes: number | undefined;
  readonly reserveBytes: number;
  readonly pageSize?: number;
  /** The disk has less than `LOW_SPACE_BYTES` free. */
  readonly lowSpace?: boolean;
  readonly lockTimeoutMs?: number;
  /** One Int32: not 0 while a publish waits, so that a session transaction gives way. */
  readonly publishWaits: SharedArrayBuffer;
  /** Whether the AMQP tables are kept in this file. */
  readonly amqp?: boolean;
  /** The ingest tables of this file; none or undefined: it has none. */
  readonly ingest?: readonly IngestTable[];
}

export interface OpenReader {
  readonly ask: "open";
  readonly filePath: string;
  readonly channels: readonly string[];
}

/** Copies what it can of the log into the file without holding anybody up (PASSIVE). */
export interface Checkpoint {
  readonly ask: "checkpoint";
}

/** The free space has changed, and the writer is to adjust its limits. */
export interface MeasureDisk {
  readonly ask: "measureDisk";
}

export interface Close {
  readonly ask: "close";
}

export type WriterRequest =
  | OpenWriter
  | PackedPublishes
  | WriteGroup
  | ReadRequest
  | ResetLog
  | MeasureDisk
  | Close;
export type ReaderRequest = OpenReader | ReadRequest | Close;
export type CheckpointerRequest = OpenReader | Checkpoint | Close;

export interface Opened extends OpenedContents {
  readonly pageSize: number;
  readonly pages: number;
  /** Pages at which publishes stop, and pages in all; undefined without a bound. */
  readonly ceiling: { readonly publish: number; readonly total: number } | undefined;
}

/** What one pass of the keeper found and did, in frames of the log. */
export interface Copied {
  readonly log: number;
  readonly copied: number;
}

/** A line for the log. A worker may send it at any time; it is no answer. */
export interface Said {
  readonly said: string;
  readonly fields: Readonly<Record<string, string | number>>;
}

export type Say = (said: string, fields: Said["fields"]) => void;
