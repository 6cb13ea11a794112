import { renamedId } from "../../broker/peers/relays.ts";
import type { Refusal } from "../../broker/refusals/reason.ts";
import { publishedHeaders } from "../../broker/session/delivery.ts";
import type { CopiedValue } from "../../broker/peers/comparison.ts";
import { leavesValue } from "../../broker/peers/values.ts";
import { adjustForClockStep, systemClock, toMilliseconds } from "../../platform/time/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import { type Message, ownedMessage } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import { cameOver, type OutboundRule } from "../outbound/rule.ts";
import type { BridgeCore } from "../core.ts";
import {
  AGE_HEADER,
  correctedReceiptMs,
  earlierBy,
  firstReceivedMs,
} from "../../broker/first_receipt.ts";
import { valueRemovalCheck } from "../outbound/removed_value.ts";

const MOST_VALUES = 1_024;
const MOST_BYTES = 4 * 1024 * 1024;

/** Copies the last message of single topics to or from the remote broker. */
export class ValueCopier {
  /** `out` counts the copies queued for the remote broker, and `in` those fetched from it. */
  readonly copied = { out: 0, in: 0 };
  #values = 0;
  #bytes = 0;
  /** The topic whose value is being read. It is cleared if the topic changes during the read. */
  #reading: string | undefined;
  /** The local topics whose value is being fetched. A topic that changes meanwhile is removed. */
  fetching = new Set<string | undefined>();

  constructor(private readonly deps: BridgeContext, private readonly broker: BridgeCore) {}

  /** True while the peer has not acknowledged all copies. */
  get sending(): boolean {
    return this.#values > 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get hasRoom(): boolean {
    if (memory.short) return this.#values === 0;
    return this.#values < MOST_VALUES && this.#bytes < MOST_BYTES;
  }

  /**
   * A read or fetch of the topic that is in progress is now outdated, and its result is discarded.
   */
  changed(topic: string): void {
    if (this.#reading === topic) this.#reading = undefined;
    this.fetching.delete(topic);
  }

  /**
   * Returns "changed" if the topic changed during the read. Only one read may run at a time.
   * @throws StorageFailure
   */
  async read(topic: string): Promise<Message | undefined | "changed"> {
    this.#reading = topic;
    const value = await this.broker.peers.values.get(topic);
    return this.#reading === topic ? value : "changed";
  }

  /**
   * Queues the value behind earlier messages of the same topic.
   * @param renamed true to give the message a new id, so that the remote broker does not drop it as
   *   a duplicate
   */
  send(rule: OutboundRule, value: Message, renamed: boolean): void {
    const { settings, context } = this.deps;
    let message = ownedMessage({ ...value, qos: value.qos || 1 });
    if (renamed || message.messageId === "") {
      const stamp = adjustForClockStep(value.timestamp);
      const firstMs = firstReceivedMs(value);
      const timestamp = earlierBy(stamp, toMilliseconds(stamp) - firstMs);
      const ageMs = firstMs - (correctedReceiptMs(value) ?? toMilliseconds(stamp));
      let { headers } = publishedHeaders(message.headers);
      if (ageMs !== 0) headers = [...headers, [AGE_HEADER, String(ageMs)]];
      const messageId = renamedId(value.messageId, context.ids.messageId());
      message = { ...message, headers, timestamp, messageId };
    }
    // A value that came from the peer names the peer in its trail. The peer would drop it as a loop.
    if (cameOver(settings.name, value)) message = { ...message, bridge: "" };
    const addressed = rule.addressed(message);
    const source = rule.valueSource(this.broker.routes.holder(value.topic));
    if (addressed === undefined || source === undefined) return;
    // The peer refuses a held topic, and the topic's own messages already wait for a retry.
    const isHeld = ({ topic }: { topic: string }) =>
      topic === value.topic || topic === addressed.topic;
    if (source.lane.backoffs.values().some(isHeld)) return;
    const bytes = addressed.payload.length;
    this.#values++;
    this.#bytes += bytes;
    this.copied.out++;
    const done = () => {
      this.#values--;
      this.#bytes -= bytes;
    };
    const kind = this.broker.peers.values.kindOf(value.topic);
    const replacedBy = (later: Message) => leavesValue(kind, later);
    const dropIfRemoved = valueRemovalCheck(this.broker, this.deps, value);
    source.lane.add({ message: addressed, perishable: true, done, dropIfRemoved, replacedBy });
  }

  /** Publishes a value that was fetched from the peer on the local `topic`. */
  store(topic: string, value: CopiedValue): Promise<Refusal | undefined> {
    const { name, localUser } = this.deps.settings;
    const { publisher, access } = this.broker;
    const properties = {
      ...value.properties,
      ...value.correlationData !== undefined &&
        { correlationData: Uint8Array.fromBase64(value.correlationData) },
      userProperties: value.headers,
    };
    const payload = Uint8Array.fromBase64(value.payload);
    const { headers } = publishedHeaders(value.headers);
    const { peerClock } = this.deps;
    const unsteppedMs = peerClock && value.correctedMs &&
      value.correctedMs - peerClock.aheadMs - systemClock.steppedMs;
    // The arrival has no id, because this broker may have seen the value and lost it since.
    const arrival = {
      ...NO_ARRIVAL,
      path: name,
      headers,
      receivedMs: value.version.ms,
      unsteppedMs,
    };
    const qos = value.qos || 1;
    const request = { topic, payload, qos, retain: value.retain, properties, arrival };
    const rules = localUser === undefined ? undefined : access.client(localUser, name)?.rules;
    return new Promise((resolve) => {
      const answered = (_token: number, refusal: Refusal | undefined) => {
        if (refusal === undefined) this.copied.in++;
        resolve(refusal);
      };
      publisher.publish(request, `bridge:${name}`, { answered }, 0, rules);
    });
  }
}

const NO_ARRIVAL = { id: undefined, qos: undefined, turn: undefined };
