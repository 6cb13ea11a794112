import { type OffsetRanges, sizeOf, subtract, unite } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import type { Readable } from "../outbound/log_source.ts";
import type { OutboundRule } from "../outbound/rule.ts";
import type { LossCause } from "./tally.ts";

/** A new rule begins at a channel's oldest record, which retention may be about to delete. */
const NEW_RULE_MS = 60_000;

/**
 * Counts each lost record of one rule and log once. The rule's position stays before a loss while the link
 * is down, so every restart would find it again.
 */
export class LogLosses {
  readonly #key: string;
  /** The records that a new rule has found in its channel, and until when their deletion is no loss. */
  readonly #found: { readonly offsets: OffsetRanges; readonly until: number } | undefined;

  /** @param stored the rule's position at this start, if it had one */
  constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    private readonly stored: Offset | undefined,
  ) {
    const { store } = log.channel;
    this.#key = `${rule.reader} on ${store.channel}`;
    if (stored !== undefined || log.isOfKnownRule || log.takenFrom !== undefined) return;
    const until = rule.deps.context.clock.monotonic() + NEW_RULE_MS;
    this.#found = { offsets: [[0, store.next()]], until };
  }

  /** Counts records that the rule had to send. */
  add(cause: LossCause, offsets: OffsetRanges, atMost = false): void {
    const { filter, deps: { losses, context: { clock } } } = this.rule;
    const found = this.#found;
    const isOfChannel = cause === "retention" || cause === "room" && !this.log.channel.isBuffer;
    const isEarly = isOfChannel && found !== undefined && clock.monotonic() < found.until;
    const lost = subtract(this.settle(offsets), isEarly ? found.offsets : []);
    losses.add(cause, filter, sizeOf(lost), atMost);
  }

  /** Counts records that the rule has not read, so that some may be of other topics or sent already. */
  addUnread(cause: LossCause, offsets: OffsetRanges): void {
    const { rule, log, stored } = this;
    // A kill leaves the stored position up to a window behind.
    const mayBeSent = stored === undefined
      ? log.isOfKnownRule
      : offsets[0]?.[0] === stored && sizeOf(offsets) <= rule.deps.settings.receiveMaximum;
    this.add(cause, offsets, mayBeSent || log.hasOthers || rule.settings.direction === "both");
  }

  /** Keeps these records from counting as lost. Returns those of which that is new. */
  settle(offsets: OffsetRanges): OffsetRanges {
    const { losses } = this.rule.deps;
    const settled = losses.settledIn(this.#key);
    const added = subtract(offsets, settled);
    if (added.length > 0) losses.settle(this.#key, unite(settled, added));
    return added;
  }

  /** Forgets what lies below `position`, and what is of an earlier log of the same name. */
  forgetBelow(position: Offset): void {
    const { losses } = this.rule.deps;
    const settled = losses.settledIn(this.#key);
    const kept = settled.filter(([, to]) => to > position && to <= this.log.channel.store.next());
    if (kept.length < settled.length) losses.settle(this.#key, kept);
  }
}
