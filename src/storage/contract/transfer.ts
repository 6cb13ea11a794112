/**
 * Interfaces for migrating the stored data of a stopped broker. The data has the same
 * representation whether it comes from snapshot files, a SQLite file or another broker.
 */
import type { Hold, Job, Position, StoreKind } from "../contract.ts";
import type { Offset, StoredRecord } from "../record.ts";
import type { GroupImage, SessionImage } from "./sessions.ts";

/** A list of known length that can be iterated once. It does not have to fit in memory. */
export interface Listed<T> extends Iterable<T> {
  readonly length: number;
}

/**
 * The exported contents of one message store, such as a channel or the retained messages. Lists
 * that do not apply to the kind of store are empty.
 */
export interface ChannelImage {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /** The stored messages of an `append` or `latest` channel, in ascending order of offset. */
  readonly records: Listed<StoredRecord>;
  /** The messages of a work queue, in ascending order of offset. */
  readonly jobs: Listed<Job>;
  /**
   * The offset at which each consumer continues to read this message store.
   *
   * MQTT sessions also have a read offset in the broadcast log, which stores the messages for
   * offline sessions. That offset is exported with the session, and is not in this list.
   */
  readonly positions: readonly Position[];
  /** QoS 2 publishes that were answered with PUBREC and wait for PUBREL. */
  readonly holds: Listed<Hold>;
}

/**
 * A unit of exported data that must be imported atomically. It is one of these:
 *
 * - a channel
 * - a queue with its dead letters
 * - all sessions and shared subscription groups, with the broadcast log that stores their pending
 *   messages
 *
 * The broadcast log stores each message once, and the sessions refer to the message by its offset.
 */
export interface StorageImage {
  readonly channels: readonly ChannelImage[];
  /**
   * The exported MQTT sessions.
   *
   * An export consists of several `StorageImage` objects. All sessions are in one of them, together
   * with the log that stores their queued messages. In the other objects, this list is empty. The
   * same applies to the next field, `groups` (the shared subscription groups).
   */
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}

/**
 * Reads the stored data of a stopped broker without changing it. The data is read in units, such as
 * one channel or all sessions.
 */
export interface StorageExport {
  /**
   * The names that can be passed to `read`. Each names one part of the stored data, such as a queue
   * or all sessions. It is also that part's file name in a snapshot directory.
   */
  readonly names: readonly string[];
  /**
   * Reads one unit of exported data, such as a channel.
   * @throws Error if the data is damaged. Iterating over the returned lists may also throw.
   */
  read(name: string): Promise<StorageImage>;
}

/** Imports data into new, empty storage. It creates no files before the first write. */
export interface StorageImport {
  /**
   * Stores one unit of imported data, such as a channel, atomically. If this call throws, other
   * units can still be written.
   */
  write(image: StorageImage): Promise<void>;
  /**
   * Ends the import and makes the imported data durable. If nothing was imported successfully, it
   * removes the files that the import created.
   */
  finish(): Promise<void>;
}
