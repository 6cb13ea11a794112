/** The requests and replies of the worker threads that only the SQLite provider uses. */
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
  /** The provider's `max_bytes`, or undefined for no limit. */
  readonly maxBytes: number | undefined;
  readonly reserveBytes: number;
  readonly pageSize?: number;
  /** True if the disk has less than `LOW_SPACE_BYTES` free. */
  readonly lowSpace?: boolean;
  readonly lockTimeoutMs?: number;
  /**
   * One shared Int32 that is nonzero while a publish waits. The writer then commits its session
   * transaction early.
   */
  readonly publishWaits: SharedArrayBuffer;
  /** Whether the AMQP tables are kept in this file. */
  readonly amqp?: boolean;
  /** The ingest tables to keep in this file, if any. */
  readonly ingest?: readonly IngestTable[];
}

export interface OpenReader {
  readonly ask: "open";
  readonly filePath: string;
  readonly channels: readonly string[];
}

/**
 * Requests a PASSIVE checkpoint, which copies as much of the write-ahead log as it can without
 * blocking readers or the writer.
 */
export interface Checkpoint {
  readonly ask: "checkpoint";
}

/** Asks the writer to measure the free disk space again and adjust its limits. */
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
  /**
   * The page count at which publishes are refused, and the page count that `max_bytes` allows in
   * total. It is undefined without `max_bytes`.
   */
  readonly ceiling: { readonly publish: number; readonly total: number } | undefined;
}

/**
 * The result of a checkpoint: the number of frames in the write-ahead log, and how many of them are
 * copied into the database.
 */
export interface Copied {
  readonly log: number;
  readonly copied: number;
}

/** A log line from a worker thread. It can arrive at any time and is not the reply to a request. */
export interface Said {
  readonly said: string;
  readonly fields: Readonly<Record<string, string | number>>;
}

export type Say = (said: string, fields: Said["fields"]) => void;
