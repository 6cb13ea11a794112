import type { StoreKind } from "../contract.ts";
import type { Offset } from "../record.ts";
import { COUNTERS, type Eviction, type StoreCounters } from "./messages.ts";

/**
 * What the event loop knows of one store: fields that neither wait nor fail, set from what is stored
 * when the provider opens and afterwards only by the answer to a commit.
 */
export class ChannelState {
  next: Offset = 1;
  floor: Offset = 1;
  bytes = 0;
  depth = 0;
  /** Undefined for no bound. */
  maxBytes: number | undefined;
  /** Bytes of records in groups that are formed and not answered yet. */
  formingBytes = 0;
  /** Only the broadcast log has this listener. */
  evicted: ((offsets: readonly Offset[]) => void) | undefined;

  constructor(readonly index: number, readonly channel: string, readonly kind: StoreKind) {}

  /** Whether one more record of `size` bytes stays under the channel's bound. */
  hasRoomFor(size: number): boolean {
    return this.maxBytes === undefined || this.bytes + this.formingBytes + size <= this.maxBytes;
  }
}

/** Tells the broadcast log which of its messages made room for the writes of an answer. */
export function reportEviction(states: readonly ChannelState[], { evicted }: Eviction): void {
  if (evicted !== undefined) { for (const state of states) state.evicted?.(evicted); }
}

/** Takes over the counters of an answer. */
export function applyCounters(states: readonly ChannelState[], counters: StoreCounters): void {
  for (let i = 0; i < counters.length; i += COUNTERS) {
    const state = states[counters[i]];
    state.next = counters[i + 1];
    state.floor = counters[i + 2];
    state.bytes = counters[i + 3];
    state.depth = counters[i + 4];
  }
}
