import { RETAINED, type StoreKind } from "../../contract.ts";
import { TopicPrefixes } from "../../index/topic_prefixes.ts";
import type { Offset } from "../../record.ts";
import { COUNTERS, type StoreCounters } from "../requests/messages.ts";
import type { StoreEnds } from "./store_ends.ts";

/**
 * The offsets, size and message count of one channel, cached in memory. They are loaded when the
 * database is opened, and afterwards change only when the database reports a commit.
 */
export class ChannelState {
  next: Offset = 1;
  floor: Offset = 1;
  bytes = 0;
  depth = 0;
  /** Undefined if the channel has no size limit. */
  maxBytes: number | undefined;
  /**
   * The size in bytes of the messages that are being written but are not committed yet. They
   * already count against the channel's size limit.
   */
  formingBytes = 0;
  /** Only the retained store has it. A topic is added before its row waits or is written. */
  readonly prefixes: TopicPrefixes | undefined;
  /** Some topics that were found to have a retained message. Its removal takes a topic out. */
  readonly foundTopics = new Set<string>();
  /** Undefined unless publishes are acknowledged after a flush. */
  ends: StoreEnds | undefined;

  constructor(readonly index: number, readonly channel: string, readonly kind: StoreKind) {
    this.prefixes = channel === RETAINED ? new TopicPrefixes() : undefined;
  }

  hasRoomFor(size: number): boolean {
    return this.maxBytes === undefined || this.bytes + this.formingBytes + size <= this.maxBytes;
  }
}

/** Call it once the provider's `flushes` know of the commit. */
export function reportCommit(states: readonly ChannelState[], counters: StoreCounters): void {
  for (let i = 0; i < counters.length; i += COUNTERS) {
    states[counters[i]].ends?.committed(counters[i + 1]);
  }
}

export function applyCounters(states: readonly ChannelState[], counters: StoreCounters): void {
  for (let i = 0; i < counters.length; i += COUNTERS) {
    const state = states[counters[i]];
    state.next = counters[i + 1];
    state.floor = counters[i + 2];
    state.bytes = counters[i + 3];
    state.depth = counters[i + 4];
  }
}
