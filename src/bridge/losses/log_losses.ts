import { type OffsetRanges, sizeOf, subtract, unite } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import type { BridgeLosses } from "./losses.ts";
import type { LossCause } from "./tally.ts";

/**
 * Counts each lost record of one rule and log once. The rule's position stays before a loss while the link
 * is down, so every restart would find it again.
 */
export class LogLosses {
  /** @param key names the rule and the log */
  constructor(
    private readonly losses: BridgeLosses,
    private readonly key: string,
    private readonly filter: string,
  ) {}

  /** @param atMost true if the rule may not have had to send all of them */
  add(cause: LossCause, offsets: OffsetRanges, atMost = false): void {
    const { losses, key, filter } = this;
    const records = sizeOf(subtract(offsets, losses.settledIn(key)));
    if (records === 0) return;
    this.settle(offsets);
    losses.add(cause, filter, records, atMost);
  }

  /** Keeps these records from counting as lost. */
  settle(offsets: OffsetRanges): void {
    this.losses.settle(this.key, unite(this.losses.settledIn(this.key), offsets));
  }

  /** Forgets what lies behind the rule, and what is of an earlier log of the same name. */
  keepWithin(position: Offset, end: Offset): void {
    const settled = this.losses.settledIn(this.key);
    const kept = settled.filter(([, to]) => to > position && to <= end);
    if (kept.length < settled.length) this.losses.settle(this.key, kept);
  }
}
