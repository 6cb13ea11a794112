/** The store that keeps one value for each topic. */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { Message, Offset, StoredRecord } from "../record.ts";
import type { StorageFailure } from "./failures.ts";
import type { RecordStore, Removed } from "./record_store.ts";

/** Values that are set during the scan may or may not appear. */
export interface Scan {
  /**
   * Returns the values in the store's own topic order. An empty page marks the end. `maxBytes`
   * limits the payload bytes that a database reads, but the first value is always included.
   */
  next(max: number, maxBytes?: number): Promise<readonly StoredRecord[]>;
}

export interface ScanFilter {
  readonly filter: string;
  /** The lowest offset that the scan returns. */
  readonly from: Offset;
  /** True if the scan also returns deletion markers. */
  readonly deletions: boolean;
}

export interface TopicScan {
  /** An empty page marks the end. */
  next(max: number): Promise<readonly string[]>;
}

/** What a value can be judged by without its content. Of its properties, only the expiry is sure to be there. */
export interface ValueStamp extends Pick<Message, "topic" | "timestamp" | "properties"> {
  readonly offset: Offset;
  readonly payloadBytes: number;
}

/** About what a database adds to each row, for its other columns and its key in an index. */
export const ROW_OVERHEAD_BYTES = 64;

/** Estimates the room that a value takes in a database. */
export function bytesOfValue({ topic, payloadBytes }: ValueStamp): number {
  return ROW_OVERHEAD_BYTES + topic.length + payloadBytes;
}

export function stampOf({ offset, message }: StoredRecord): ValueStamp {
  const { topic, timestamp, properties, payload } = message;
  return { topic, timestamp, properties, offset, payloadBytes: payload.length };
}

/** Returns true if a value stays although its timestamp is old enough for its removal. */
export type Spares = (offset: Offset, timestamp: Nanoseconds, topic: string) => boolean;

/**
 * Retained messages that wait as deferred entries. The store's reads return them at once, with
 * provisional offsets that are above all real ones, and that `removeMany` does not know.
 */
export interface DeferredValues {
  /** Replaces the topic's waiting value. The payload must not be empty. */
  set(message: Message, lost: (failure: StorageFailure) => void): void;
  /** Returns a test for the matching values that wait now, which still holds after their commit. */
  snapshot(filters: readonly string[]): (record: StoredRecord) => boolean;
  /** Resolves when the values that wait now are stored or have failed. */
  commit(): Promise<void>;
}

export interface LatestStore extends RecordStore {
  readonly kind: "latest";
  /** Only databases have it. */
  readonly deferred?: DeferredValues;
  /** The number of stored topics, including those with a deletion marker. */
  size(): number;
  /**
   * If the value was deleted, the result may be a deletion marker: a record with an empty payload.
   */
  get(topic: string): Promise<StoredRecord | undefined>;
  /**
   * Looks up to a few thousand topics up at once, and keeps their order. It finds deletion markers as
   * `get` does, but leaves out values that fail their checksum only with `onlySound`, which costs more.
   */
  stamps(topics: readonly string[], onlySound?: boolean): Promise<(ValueStamp | undefined)[]>;
  /**
   * Replaces only the payload of an existing value, in the batch of the positions that are saved at
   * the priority `answering`. The value must have no id and no headers, like a note. Only databases
   * have this method.
   */
  rewrite?(topic: string, payload: Uint8Array): Promise<void>;
  /** False if no value matches, as far as a database can tell without a read. */
  mayMatch?(filter: string): boolean;
  /**
   * Skips offsets below `from`. Deletion markers are included only if `deletions` is true.
   * @param toErase as in `AppendStore.readMatching`
   */
  scan(filter: string, from: Offset, deletions: boolean, toErase?: boolean): Scan;
  /**
   * Returns one list of values for each filter, from one consistent view of the store. The result
   * ends before a list that would exceed `maxBytes` or the provider's own limits for a request.
   *
   * Only databases have this method, because there each request is a round trip.
   */
  readTogether?(filters: readonly ScanFilter[], maxBytes: number): Promise<StoredRecord[][]>;
  /** Lists the topics that match no filter in `outside`. Those with a deleted value are skipped. */
  topics(outside: readonly string[]): TopicScan;
  /** Removes values and deletion markers that are older than these times. 0n removes nothing. */
  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds, spares?: Spares): Promise<Removed>;
  /** Removes the values whose Message Expiry Interval has run out. */
  removeExpired(now: Nanoseconds): Promise<Removed>;
  /** A value is removed only if it still has the given offset, so a newer one is kept. */
  removeMany(values: readonly { topic: string; offset: Offset }[]): Promise<Removed>;
}
