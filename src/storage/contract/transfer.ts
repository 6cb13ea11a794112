/**
 * Interfaces for exporting and importing the contents of a stopped provider. All stored data uses
 * one representation, whether it comes from snapshots, a SQLite file or another broker.
 */
import type { Hold, Job, Position, StoreKind } from "../contract.ts";
import type { Offset, StoredRecord } from "../record.ts";
import type { GroupImage, SessionImage } from "./sessions.ts";

/** A list of known length that can be iterated once. It does not have to fit in memory. */
export interface Listed<T> extends Iterable<T> {
  readonly length: number;
}

/**
 * The contents of a channel, the retained store or the broadcast log. Lists that do not apply to
 * its kind are empty.
 */
export interface ChannelImage {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /** Records or values, in ascending order of offset. */
  readonly records: Listed<StoredRecord>;
  /** Jobs, in ascending order of offset. */
  readonly jobs: Listed<Job>;
  /**
   * The readers' positions. A session's cursor in the broadcast log is in its `SessionImage`
   * instead.
   */
  readonly positions: readonly Position[];
  /** QoS 2 publishes that were answered with PUBREC and wait for PUBREL. */
  readonly holds: Listed<Hold>;
}

/**
 * Data that must be imported atomically: a channel, a queue with its dead letters, or the broadcast
 * log with the sessions and shared groups. The log holds each message once, and the sessions'
 * cursors and in-flight rows refer to it by offset.
 */
export interface StorageImage {
  readonly channels: readonly ChannelImage[];
  /**
   * The stored sessions. This list and `groups` are empty unless `channels` contains the broadcast
   * log.
   */
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}

/** Reads a stopped provider, one image at a time, and does not change it. */
export interface StorageExport {
  /** The names of the images. Each image has the name of its snapshot file. */
  readonly names: readonly string[];
  /**
   * Reads one image.
   * @throws Error if the image is damaged. Iterating over its lists may also throw.
   */
  read(name: string): Promise<StorageImage>;
}

/** Imports data into a new provider. It creates no files before the first write. */
export interface StorageImport {
  /** Stores an image atomically. If it throws, other images can still be written. */
  write(image: StorageImage): Promise<void>;
  /**
   * Makes the written data durable. If no write succeeded, it removes the files that it created.
   */
  finish(): Promise<void>;
}
