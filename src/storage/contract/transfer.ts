/**
 * Interfaces for migrating the stored data of a stopped broker. The data has the same
 * representation whether it comes from snapshot files, a SQLite file or another broker.
 */
import type { Position } from "./append.ts";
import type { Job } from "./queue.ts";
import type { Hold, StoreKind } from "./record_store.ts";
import type { Offset, StoredRecord } from "../record.ts";
import type { GroupImage, SessionImage } from "./sessions.ts";

/** A list of known length that can be iterated once. It does not have to fit in memory. */
export interface Listed<T> extends Iterable<T> {
  readonly length: number;
}

/** Lists that do not apply to the kind of store are empty. */
export interface ChannelImage {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /** The records of an `append` or `latest` channel, in ascending order of offset. */
  readonly records: Listed<StoredRecord>;
  /** In ascending order of offset. */
  readonly jobs: Listed<Job>;
  /** A session's position in the broadcast log is exported with the session, and not here. */
  readonly positions: readonly Position[];
  readonly holds: Listed<Hold>;
}

/**
 * A unit of exported data that must be imported atomically: a channel, a queue with its dead
 * letters, or all sessions and groups with the broadcast log, whose offsets they refer to.
 */
export interface StorageImage {
  readonly channels: readonly ChannelImage[];
  /** All sessions and groups are in one image. In the others, both lists are empty. */
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}

/** Reads a stopped broker's data without changing it. Its lists can be iterated more than once. */
export interface StorageExport {
  /** The names that `read` takes. Each is also that unit's file name in a snapshot directory. */
  readonly names: readonly string[];
  /** @throws Error if the data is damaged. Iterating over the returned lists may also throw. */
  read(name: string): Promise<StorageImage>;
}

/** Imports data into new, empty storage. */
export interface StorageImport {
  /** Stores one image atomically. If this call throws, others can still be written. */
  write(image: StorageImage): Promise<void>;
  /** Ends the import, and makes the imported data durable. */
  finish(): Promise<void>;
}
