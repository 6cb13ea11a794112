/** What the three kinds of store have in common. */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { BorrowedMessage, Message, Offset } from "../record.ts";
import type { Priority } from "./priority.ts";

/** The names of internal stores. */
export const BROADCAST_LOG = "$saguin/broadcast";
export const RETAINED = "$saguin/retained";

export type StoreKind = "append" | "latest" | "queue";

export interface StoreSpec {
  readonly channel: string;
  readonly kind: StoreKind;
}

export interface Hold<M extends BorrowedMessage = Message> {
  readonly clientId: string;
  readonly packetId: number;
  readonly heldAt: Nanoseconds;
  readonly message: M;
}

export interface HoldStore {
  /** Returns undefined if there is no such hold. The hold is not deleted. */
  held(clientId: string, packetId: number): Promise<Message | undefined>;
  /** Deletes a hold without delivering it. Returns false if there is none. */
  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean>;
}

/** Says how much of a store a power cut would leave. */
export interface FlushedEnd {
  /** The offset of the newest record that is on the disk, plus one. */
  readonly end: Offset;
  /** Calls `listener` once, after `end` has next moved, however often it was given. It starts no flush. */
  onceAdvanced(listener: () => void): void;
}

export interface RecordStore extends HoldStore {
  /** The broker's internal stores have reserved names, such as `$saguin/retained`. */
  readonly channel: string;
  /** The offset that the next record will get. */
  next(): Offset;
  /** The floor is 1 until records are removed. */
  floor(): Offset;
  /** It is undefined unless the provider has `flushes`. A queue has none. */
  readonly flushed?: FlushedEnd | undefined;
}

/**
 * Returns the end of a store for a reader that keeps its position elsewhere. After a power cut, such
 * a reader would otherwise skip the records that take the lost offsets.
 */
export function flushedEnd(store: Pick<RecordStore, "next" | "floor" | "flushed">): Offset {
  return store.flushed === undefined ? store.next() : Math.max(store.flushed.end, store.floor());
}

export interface Removed {
  readonly removed: number;
  /** In bytes. */
  readonly freed: number;
}
