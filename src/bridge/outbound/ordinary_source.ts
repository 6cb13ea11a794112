import type { Copies } from "../../broker/publishing/copies.ts";
import type { OptionalSpace } from "../../broker/publishing/optional_space.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { type BorrowedMessage, recordSize } from "../../storage/record.ts";
import { isAlert } from "../../topics/filter.ts";
import type { KeptSource } from "./kept_source.ts";
import type { BridgeLane } from "./lane.ts";
import type { LiveSource } from "./live_source.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";

/**
 * Forwards ordinary MQTT messages, which no channel stores, for one bridge rule. Until a message is
 * sent, it waits in storage or only in memory. The rule's `keep` setting decides where:
 *
 * - `keep` is not set: QoS 1 and 2 messages wait in storage. So do retained QoS 0 messages, while
 *   the bridge is offline or has a stored backlog. If storing fails, the publish still succeeds.
 *   A webhook stores all QoS 0 messages too.
 * - `keep` is a size: every message waits in storage. If storing fails, the publish is refused.
 * - `keep: none`: messages wait only in memory.
 *
 * Under a rule's `max_qos`, QoS 0 messages wait only in memory, whatever `keep` says.
 */
export class OrdinarySource implements BridgeSource {
  readonly lane: BridgeLane;

  /**
   * @param buffers all buffers to send from, oldest first. Some may be left over from an earlier
   *   configuration.
   * @param own the buffer that receives new messages, or undefined if the rule has `keep: none`
   */
  constructor(
    private readonly rule: OutboundRule,
    private readonly room: OptionalSpace,
    private readonly live: LiveSource,
    private readonly buffers: readonly KeptSource[],
    private readonly own: KeptSource | undefined,
  ) {
    this.lane = (own ?? live).lane;
  }

  get lag(): number {
    return this.buffers.reduce((sum, { lag }) => sum + lag, this.live.lag);
  }

  get bytes(): number {
    return this.buffers.reduce((sum, { bytes }) => sum + bytes, this.live.bytes);
  }

  get since(): Nanoseconds | undefined {
    return earliest([this.live, ...this.buffers].map(({ since }) => since));
  }

  get unheld(): Pick<BridgeSource, "lag" | "since"> {
    const readers = this.buffers.map(({ reader }) => reader);
    return {
      lag: readers.reduce((lag, { held }) => lag - held.records, this.lag),
      since: earliest([this.live.since, ...readers.map(({ unheldSince }) => unheldSince)]),
    };
  }

  /**
   * Keeps messages in order after the operator has added a channel to the configuration.
   *
   * Before the change, the bridge kept messages on the channel's topics in its own buffers. Now it
   * reads them from the channel. If the buffers still have unsent messages on these topics, the
   * bridge must send those first.
   * @return a function that returns true while the channel's messages must wait
   * @throws StorageFailure
   */
  async precedes(filters: readonly string[]): Promise<() => boolean> {
    const found = await Promise.all(this.buffers.map((buffer) => buffer.backlogOf(filters)));
    const backlogs = found.filter((isUnsent) => isUnsent !== undefined);
    return () => backlogs.length > 0 && backlogs.some((isUnsent) => isUnsent());
  }

  tick(): void {
    this.live.tick();
    for (const buffer of this.buffers) buffer.tick();
  }

  copies(message: BorrowedMessage): Copies | undefined {
    const { own, live, rule: { settings, deps } } = this;
    if (own === undefined) return live.copies(message);
    // A retained message still must not overtake the older values of its topic in the buffer.
    const staysBehind = message.retain && deps.connected && this.#buffered;
    if (settings.maxQos !== undefined && message.qos === 0 && !staysBehind) {
      return live.copies(message);
    }
    // An alert waits and is published again if it cannot be stored, so it need never be optional.
    if (settings.keep!.written || isAlert(message.topic)) {
      const copies = own.copies(message);
      if (message.qos === 0) copies.passedOn = () => this.#passOn(message, own);
      return copies;
    }
    // A retained QoS 0 message must not overtake the older values of its topic in the buffer.
    const waits = message.qos > 0 || deps.settings.webhook !== undefined ||
      (message.retain && (!deps.connected || this.#buffered));
    if (!waits) return live.copies(message);
    // While the link is up, a message outside the buffer would overtake the buffered messages.
    const overtakes = deps.connected && this.#buffered;
    if (!this.room.take(recordSize(message), overtakes)) return this.#unbuffered(message);
    return own.optionalCopies(message, () => this.#unbuffered(message));
  }

  /** The buffer cannot take the message. If the link cannot either, its acknowledgement is a loss. */
  #unbuffered(message: BorrowedMessage): Copies | undefined {
    const copies = this.live.copies(message);
    if (copies !== undefined || message.qos === 0) return copies;
    const accepted = () => this.rule.deps.losses.add("buffer", message.topic);
    return { provider: this.room.provider, rows: [], bytes: 0, accepted, refused() {} };
  }

  /** Like a subscriber, the peer gets an unstored message only if it has no backlog. */
  #passOn(message: BorrowedMessage, own: KeptSource): void {
    const { deps, filter } = this.rule;
    if (!deps.connected || this.#buffered) return;
    const { end } = own;
    // Stored messages take another lane. They must neither wait for this one nor be followed by it.
    const dropIfOvertaken = () => {
      if (own.end === end) return false;
      deps.notSent("live_queue_full", filter, "it was not stored, and a newer message was");
      return true;
    };
    this.live.copies(message, dropIfOvertaken)?.accepted();
  }

  get #buffered(): boolean {
    return this.buffers.some(({ lag, writing }) => lag > 0 || writing > 0);
  }
}

function earliest(times: readonly (Nanoseconds | undefined)[]): Nanoseconds | undefined {
  return times.reduce((a, b) => a === undefined || (b !== undefined && b < a) ? b : a, undefined);
}
