/** The messages between the main thread and the SQLite worker threads. */
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { StoreSpec } from "../../contract.ts";
import type {
  OpenedContents,
  PackedPublishes,
  ReadRequest,
  ResetLog,
  WriteGroup,
} from "../../database/requests/messages.ts";
import type { IngestTable } from "../../contract/ingest.ts";
import type { OpenedFile } from "../file/file_identity.ts";

export interface OpenWriter {
  readonly ask: "open";
  readonly filePath: string;
  readonly revision: string;
  readonly now: Nanoseconds;
  readonly stores: readonly StoreSpec[];
  /** Undefined for no limit. */
  readonly maxBytes: number | undefined;
  readonly reserveBytes: number;
  readonly pageSize?: number;
  /** True if the disk has less than 512 MiB free. */
  readonly lowSpace?: boolean;
  readonly lockTimeoutMs?: number;
  /**
   * One Int32, which is nonzero while a publish waits for the writer thread. If that thread is
   * writing sessions, it then commits early.
   */
  readonly publishWaits: SharedArrayBuffer;
  /** One Int32, which is nonzero while the writer has waited long for another program's lock. */
  readonly lockedOut?: SharedArrayBuffer;
  /** The memory of a `DiskRoom`. */
  readonly diskRoom?: SharedArrayBuffer;
  /** If the check of a start finds damage, the answer is its text, and the file is not opened. */
  readonly checks?: boolean;
  /** True to cut off what SQLite ignores at the end of the log, once the database is open. */
  readonly dropsIgnoredCommits?: boolean;
  /** True if the file already has the mark that it needs its log. */
  readonly isMarked?: boolean;
  readonly amqp?: boolean;
  readonly ingest?: readonly IngestTable[];
}

interface OpenReader {
  readonly ask: "open";
  readonly filePath: string;
  readonly channels: readonly string[];
  /**
   * The reader refuses to open the database if one of these paths now leads to a different file.
   */
  readonly files?: readonly OpenedFile[];
}

/** A PASSIVE checkpoint, which blocks neither readers nor the writer. */
interface Checkpoint {
  readonly ask: "checkpoint";
  /** One Int32, which the thread sets when it begins. */
  readonly begun?: SharedArrayBuffer;
}

/** Sets the mark of `LogMark` for the checkpoint that has this `begun`, or without it takes the mark back. */
interface MarkLog {
  readonly ask: "markLog";
  readonly begun?: SharedArrayBuffer;
}

interface MeasureDisk {
  readonly ask: "measureDisk";
}

/** One step of `Wiper`. */
interface Wipe {
  readonly ask: "wipe";
}

interface Close {
  readonly ask: "close";
}

interface AddStores {
  readonly ask: "addStores";
  readonly stores: readonly StoreSpec[];
}

/** The list has the existing tables first, and then the newly configured ones. */
interface SetTables {
  readonly ask: "setTables";
  readonly tables: readonly IngestTable[];
  /** The items of `tables` that are new or have another definition. */
  readonly changed: readonly IngestTable[];
}

interface AddNames {
  readonly ask: "addNames";
  readonly channels: readonly string[];
}

export type WriterRequest =
  | AddStores
  | SetTables
  | OpenWriter
  | PackedPublishes
  | WriteGroup
  | ReadRequest
  | ResetLog
  | MarkLog
  | MeasureDisk
  | Wipe
  | Close;
export type ReaderRequest = OpenReader | AddNames | ReadRequest | Close;
export type CheckpointerRequest = OpenReader | Checkpoint | Close;

export interface Opened extends OpenedContents {
  readonly pageSize: number;
  readonly pages: number;
  readonly freePages: number;
  /**
   * Undefined if there is no limit. Publishes are refused when the database reaches `publish`
   * pages. Other writes are allowed up to `total` pages.
   */
  readonly ceiling: { readonly publish: number; readonly total: number } | undefined;
  /** How many garbled positions were moved back to their copies. */
  readonly restoredPositions: number;
  /** True for a backup, a salvage or a copy by `VACUUM INTO`, at its first opening. */
  readonly isCopy: boolean;
}

/** Both numbers count frames of the write-ahead log. */
export interface Copied {
  readonly log: number;
  readonly copied: number;
}

/** The line can arrive at any time and is not the reply to a request. */
interface Said {
  readonly said: string;
  readonly fields: Readonly<Record<string, string | number>>;
  readonly level?: "warn";
}

export type Say = (said: string, fields: Said["fields"], level?: Said["level"]) => void;
