import type { StoreKind } from "../contract.ts";
import type { Offset } from "../record.ts";
import { COUNTERS, type Eviction, type StoreCounters } from "./messages.ts";

/**
 * The offsets, size and message count of one channel, cached in memory. They are loaded when the
 * database is opened, and afterwards change only when the database reports a commit.
 */
export class ChannelState {
  next: Offset = 1;
  floor: Offset = 1;
  bytes = 0;
  depth = 0;
  /** The channel's size limit in bytes, or undefined if it has none. */
  maxBytes: number | undefined;
  /**
   * The size in bytes of the messages that are being written but are not committed yet. They
   * already count against the channel's size limit.
   */
  formingBytes = 0;
  /**
   * The callback that receives the offsets of messages deleted to make space in a full database.
   * Only the broadcast log (the stored messages for offline sessions) has one.
   */
  evicted: ((offsets: readonly Offset[]) => void) | undefined;

  constructor(readonly index: number, readonly channel: string, readonly kind: StoreKind) {}

  /** Returns true if a new record of `size` bytes fits within the channel's limit. */
  hasRoomFor(size: number): boolean {
    return this.maxBytes === undefined || this.bytes + this.formingBytes + size <= this.maxBytes;
  }
}

/**
 * Tells the broadcast log (the stored messages for offline sessions) which of its messages the
 * database deleted to make space. The offsets are passed to the log's `evicted` callback. The other
 * channels in `states` have no such callback and are skipped.
 */
export function reportEviction(states: readonly ChannelState[], { evicted }: Eviction): void {
  if (evicted !== undefined) { for (const state of states) state.evicted?.(evicted); }
}

/**
 * Updates the cached offsets, sizes and message counts of the channels with the values that the
 * database returned after a commit.
 */
export function applyCounters(states: readonly ChannelState[], counters: StoreCounters): void {
  for (let i = 0; i < counters.length; i += COUNTERS) {
    const state = states[counters[i]];
    state.next = counters[i + 1];
    state.floor = counters[i + 2];
    state.bytes = counters[i + 3];
    state.depth = counters[i + 4];
  }
}
