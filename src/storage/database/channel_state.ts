import type { StoreKind } from "../contract.ts";
import type { Offset } from "../record.ts";
import { COUNTERS, type Eviction, type StoreCounters } from "./messages.ts";

/**
 * The counters of one store, cached on the event loop. They are loaded when the provider opens, and
 * afterwards change only when the writer reports a commit.
 */
export class ChannelState {
  next: Offset = 1;
  floor: Offset = 1;
  bytes = 0;
  depth = 0;
  /** The channel's size limit in bytes, or undefined if it has none. */
  maxBytes: number | undefined;
  /** The size of the records in batches that the writer has not answered yet. */
  formingBytes = 0;
  /** The callback for evicted records. Only the broadcast log sets it. */
  evicted: ((offsets: readonly Offset[]) => void) | undefined;

  constructor(readonly index: number, readonly channel: string, readonly kind: StoreKind) {}

  /** Returns true if a new record of `size` bytes fits within the channel's limit. */
  hasRoomFor(size: number): boolean {
    return this.maxBytes === undefined || this.bytes + this.formingBytes + size <= this.maxBytes;
  }
}

/** Notifies the broadcast log of the messages that the writer evicted to make space. */
export function reportEviction(states: readonly ChannelState[], { evicted }: Eviction): void {
  if (evicted !== undefined) { for (const state of states) state.evicted?.(evicted); }
}

/** Updates the cached counters from the writer's reply. */
export function applyCounters(states: readonly ChannelState[], counters: StoreCounters): void {
  for (let i = 0; i < counters.length; i += COUNTERS) {
    const state = states[counters[i]];
    state.next = counters[i + 1];
    state.floor = counters[i + 2];
    state.bytes = counters[i + 3];
    state.depth = counters[i + 4];
  }
}
