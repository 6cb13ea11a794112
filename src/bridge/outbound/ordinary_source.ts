import type { Copies, Sending } from "../../broker/publishing/copies.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { isAlert } from "../../topics/filter.ts";
import { BufferBypass } from "./bypass.ts";
import type { KeptSource } from "./kept_source.ts";
import type { BridgeLane } from "./lane.ts";
import type { LiveSource } from "./live_source.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";
import { sparkplugKind } from "./sparkplug_topics.ts";

/**
 * Forwards ordinary MQTT messages, which no channel stores, for one bridge rule. Until a message is
 * sent, it waits in storage or only in memory. The rule's `keep` setting decides where:
 *
 * - `keep` is not set: QoS 1 and 2 messages wait in storage, and so do Sparkplug's births, data and
 *   deaths. So do retained QoS 0 messages, while the bridge is offline or has a stored backlog. A
 *   webhook stores all QoS 0 messages too. If storing fails, the message takes the `BufferBypass`,
 *   or else the publish is refused.
 * - `keep` is a size: every message waits in storage. If storing fails, the publish is refused.
 * - `keep: none`: messages wait only in memory.
 *
 * Under a rule's `max_qos`, QoS 0 messages wait only in memory, whatever `keep` says.
 */
export class OrdinarySource implements BridgeSource {
  readonly lane: BridgeLane;
  readonly bypass: BufferBypass;

  /**
   * @param buffers all buffers to send from, oldest first. Some may be left over from an earlier
   *   configuration.
   * @param own the buffer that receives new messages, or undefined if the rule has `keep: none`
   */
  constructor(
    private readonly rule: OutboundRule,
    private readonly live: LiveSource,
    readonly buffers: readonly KeptSource[],
    private readonly own: KeptSource | undefined,
  ) {
    this.lane = (own ?? live).lane;
    this.bypass = new BufferBypass(rule.deps, live, buffers);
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
    this.bypass.tick();
    for (const buffer of this.buffers) buffer.tick();
  }

  copies(message: BorrowedMessage, request?: Sending): Copies | undefined {
    const { own, live } = this;
    if (own === undefined) return live.copies(message);
    if (message.qos === 0 && !this.#buffersAtQos0(message)) return live.copies(message);
    if (this.hasBypass(message.topic)) {
      return own.copiesWithBypass(message, this.bypass, request?.arrival?.id !== undefined);
    }
    const copies = own.copies(message);
    if (message.qos === 0) copies.passedOn = () => this.#passOn(message, own);
    return copies;
  }

  /** An alert has its own way past storage, and is published again until it is stored. */
  hasBypass(topic: string): boolean {
    return this.rule.settings.keep?.written === false && !isAlert(topic);
  }

  #buffersAtQos0({ topic, retain }: BorrowedMessage): boolean {
    const { rule, rule: { settings, deps } } = this;
    const takesAll = !this.hasBypass(topic) || deps.settings.webhook !== undefined;
    if (takesAll && settings.maxQos === undefined) return true;
    const sparkplug = sparkplugKind(rule, topic);
    // A node would obey a command however late it came.
    if (sparkplug === "command") return false;
    // Neither a retained message nor a node's report may overtake older ones in the buffer.
    if ((retain || sparkplug === "report") && deps.connected && this.#buffered) return true;
    return settings.maxQos === undefined && (sparkplug === "report" || retain && !deps.connected);
  }

  /** Like a subscriber, the peer gets an unstored message only if it has no backlog. */
  #passOn(message: BorrowedMessage, own: KeptSource): void {
    const { deps, filter } = this.rule;
    if (!deps.connected || this.#hasBacklog) return;
    const { end } = own;
    // Stored messages take another lane. They must neither wait for this one nor be followed by it.
    const dropIfOvertaken = () => {
      if (own.end === end) return false;
      deps.notSent("live_queue_full", filter, "it was not stored, and a newer message was");
      return true;
    };
    this.live.copies(message, dropIfOvertaken)?.accepted();
  }

  get #hasBacklog(): boolean {
    return this.buffers.some(({ lag }) => lag > 0);
  }

  get #buffered(): boolean {
    return this.#hasBacklog || this.buffers.some(({ writing }) => writing > 0);
  }
}

function earliest(times: readonly (Nanoseconds | undefined)[]): Nanoseconds | undefined {
  return times.reduce((a, b) => a === undefined || (b !== undefined && b < a) ? b : a, undefined);
}
