import type { Broker } from "../../broker/broker.ts";
import { firstReceivedMs } from "../../broker/publishing/origin_times.ts";
import type { Refusal } from "../../broker/refusals/reason.ts";
import { publishedHeaders } from "../../broker/session/delivery.ts";
import type { CopiedValue } from "../../broker/values/comparison.ts";
import { leavesValue } from "../../broker/values/values.ts";
import { fromMilliseconds } from "../../platform/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import { type Message, ownedMessage } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import { cameOver, type OutboundRule } from "../outbound/rule.ts";

/** The maximum number and total size of the values that wait to be sent again. */
const MOST_VALUES = 1_024;
const MOST_BYTES = 4 * 1024 * 1024;

/** Copies single values to and from the peer, outside the usual flow of a bridge's rules. */
export class ValueCopier {
  /** The number of values that were queued for the peer, and the number that were fetched. */
  readonly copied = { out: 0, in: 0 };
  #values = 0;
  #bytes = 0;
  /** The topic whose value is being read. It is cleared if the topic changes meanwhile. */
  #reading: string | undefined;
  /** The local topics whose values are being fetched. A topic is removed if it changes meanwhile. */
  fetching = new Set<string | undefined>();

  constructor(private readonly deps: BridgeContext, private readonly broker: Broker) {}

  /** True while the peer has not acknowledged all values that were queued for it. */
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

  /** Called when a message of `topic` is on its way to the peer, or has come from the peer. */
  changed(topic: string): void {
    if (this.#reading === topic) this.#reading = undefined;
    this.fetching.delete(topic);
  }

  /**
   * Returns the local value of `topic`, or "changed" if the topic changed during the read. Only one
   * read may run at a time.
   * @throws StorageFailure
   */
  async read(topic: string): Promise<Message | undefined | "changed"> {
    this.#reading = topic;
    const value = await this.broker.values.get(topic);
    return this.#reading === topic ? value : "changed";
  }

  /**
   * Queues a local value for the peer, behind the rule's other messages of the topic.
   * @param renamed true to send the value with a new id, so that the peer takes it for no duplicate
   */
  send(rule: OutboundRule, value: Message, renamed: boolean): void {
    const { settings, context } = this.deps;
    let message = ownedMessage({ ...value, qos: value.qos || 1 });
    if (renamed || message.messageId === "") {
      const { headers } = publishedHeaders(message.headers);
      const timestamp = fromMilliseconds(firstReceivedMs(value));
      message = { ...message, headers, timestamp, messageId: context.ids.messageId() };
    }
    // A value that came from the peer names the peer in its trail. The peer would drop it as a loop.
    if (cameOver(settings.name, value)) message = { ...message, bridge: "" };
    const addressed = rule.addressed(message);
    const source = rule.valueSource(this.broker.routes.holder(value.topic));
    if (addressed === undefined || source === undefined) return;
    // The peer refuses a held topic, and the topic's own messages already wait for a retry.
    const isHeld = ({ topic }: { topic: string }) =>
      topic === value.topic || topic === addressed.topic;
    if (source.lane.holds.values().some(isHeld)) return;
    const bytes = addressed.payload.length;
    this.#values++;
    this.#bytes += bytes;
    this.copied.out++;
    const done = () => {
      this.#values--;
      this.#bytes -= bytes;
    };
    const kind = this.broker.values.kindOf(value.topic);
    const replacedBy = (later: Message) => leavesValue(kind, later);
    source.lane.add({ message: addressed, perishable: true, done, replacedBy });
  }

  /** Publishes a value of the peer on the local `topic`. Returns the refusal, if there is one. */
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
    // The arrival has no id, because this broker may have seen the value and lost it since.
    const arrival = { ...NO_ARRIVAL, mark: name, headers, receivedMs: value.version.ms };
    const qos = value.qos || 1;
    const request = { topic, payload, qos, retain: value.retain, properties, arrival };
    const rules = localUser === undefined ? undefined : access.client(localUser, name)?.rules;
    return new Promise((resolve) => {
      const answered = (_token: number, refusal: Refusal | undefined) => {
        if (refusal === undefined) this.copied.in++;
        resolve(refusal);
      };
      publisher.publish(request, `bridge:${name}`, { answered }, 0, rules);
      // No client must be paused because of the bridge.
      publisher.saturated = undefined;
    });
  }
}

const NO_ARRIVAL = { id: undefined, qos: undefined, turn: undefined };
