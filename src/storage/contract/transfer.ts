/**
 * How the contents of a stopped provider are exported and imported. Everything that a restart reads
 * travels in one shape, whether it comes from snapshots, from a SQLite file or from another broker.
 */
import type { Hold, Job, Position, StoreKind } from "../contract.ts";
import type { Offset, StoredRecord } from "../record.ts";
import type { GroupImage, SessionImage } from "./sessions.ts";

/** A list that is walked once and need not fit in memory. Its length is known beforehand. */
export interface Listed<T> extends Iterable<T> {
  readonly length: number;
}

/** A channel, the retained store or the broadcast log. Lists that its kind does not have are empty. */
export interface ChannelImage {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /** Records or values, in ascending order of offset. */
  readonly records: Listed<StoredRecord>;
  /** Jobs, in ascending order of offset. */
  readonly jobs: Listed<Job>;
  /** A session's cursor in the broadcast log is not listed here, but in its `SessionImage`. */
  readonly positions: readonly Position[];
  /** QoS 2 publishes that were answered with PUBREC and wait for PUBREL. */
  readonly holds: Listed<Hold>;
}

/**
 * Stored data that must arrive together: a channel, a queue with its dead letters, or the broadcast log
 * with the sessions and shared groups. A message is in the log once, however many sessions are owed it.
 * Their cursors and in-flight rows refer to it by offset.
 */
export interface StorageImage {
  readonly channels: readonly ChannelImage[];
  /** Empty unless the broadcast log is one of `channels`. The same holds for `groups`. */
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}

/** Reads a stopped provider, one image at a time, and does not change it. */
export interface StorageExport {
  /** The names of the images. Each is named like the snapshot file that holds or would hold it. */
  readonly names: readonly string[];
  /** @throws Error if the image is damaged. Walking its lists may throw too. */
  read(name: string): Promise<StorageImage>;
}

/** Fills a new provider. It creates nothing before the first write. */
export interface StorageImport {
  /** Stores the whole image or, if it throws, none of it. Other images can still be written. */
  write(image: StorageImage): Promise<void>;
  /** Makes what was written durable. If no write succeeded, it removes what it created. */
  finish(): Promise<void>;
}
