import { levels } from "../../topics/filter.ts";
import { CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { AmqpMessage } from "../message.ts";
import { isServerNamed } from "../permissions.ts";
import { hasProperty, propertiesOf } from "../wire/properties.ts";
import { wholeText } from "../wire/text.ts";
import { isTopic, keyOf, topicOf } from "./names.ts";

/**
 * The maximum number of Response Topics that are remembered for one requester. The total limit is
 * twice this number.
 */
const REMEMBERED = 16_384;

export interface RequestingUser {
  /** The requester's user name, or its client id if there is no ACL file. */
  readonly name: string;
  /**
   * Whether the requester may read the Response Topic. It is undefined for a job or a restored
   * message, which does not record its publisher.
   */
  readonly reads: boolean | undefined;
}

export interface ResponseTopic {
  readonly topic: string;
  readonly requester: RequestingUser;
  /** The AMQP users who have received a message with this topic as `reply_to`. */
  readonly receivers: Set<string | null>;
  /** The routing key of the request, if the topic was learned from a message that waited over a restart. */
  readonly restoredKey: string | undefined;
}

/** A stored message does not record its publisher. */
const UNKNOWN_REQUESTER: RequestingUser = { name: "", reads: undefined };

/**
 * Remembers the Response Topics of recent MQTT requests that reached AMQP. A server written for
 * RabbitMQ answers through the default exchange with `reply_to` as the key, and this class maps
 * that key back to the topic. A device may name any topic, so the mapping applies only to users who
 * have seen the request.
 */
export class ResponseTopics {
  /** The Response Topics by routing key, oldest first. */
  readonly #byKey = new Map<string, ResponseTopic>();
  readonly #keysOf = new Map<string, Set<string>>();
  /** The key and the correlation id of the latest requests. */
  readonly #correlations = new Set<string>();

  remember(
    topic: string,
    requester: RequestingUser,
    correlation: Uint8Array | undefined,
    restoredKey?: string,
  ): void {
    const key = keyOf(topic);
    if (correlation !== undefined) {
      this.#correlations.add(correlated(key, correlation));
      if (this.#correlations.size > REMEMBERED) {
        this.#correlations.delete(oldest(this.#correlations));
      }
    }
    const known = this.#byKey.get(key);
    const receivers = known?.receivers ?? new Set<string | null>();
    const named = { topic, requester, receivers, restoredKey };
    const kept = known !== undefined && outranks(known, named) ? known : named;
    this.#forget(key);
    const keys = this.#keysOf.get(kept.requester.name) ?? new Set<string>();
    this.#keysOf.set(kept.requester.name, keys.add(key));
    this.#byKey.set(key, kept);
    // A requester that exceeds its limit evicts only its own topics.
    if (keys.size > REMEMBERED) this.#forget(oldest(keys));
    else if (this.#byKey.size > 2 * REMEMBERED) this.#forget(oldest(this.#byKey));
  }

  #forget(key: string): void {
    const name = this.#byKey.get(key)?.requester.name;
    if (name === undefined) return;
    this.#byKey.delete(key);
    const keys = this.#keysOf.get(name)!;
    if (keys.delete(key) && keys.size === 0) this.#keysOf.delete(name);
  }

  /**
   * Records that `user` received a message. It may be a request itself, or one that a server passed on.
   * @param restored the message was stored before the start, so its Response Topic has to be learned again
   */
  delivered(user: string | null, message: AmqpMessage, restored = false): void {
    if (this.#byKey.size === 0 && !restored || !hasProperty(message, "reply_to")) return;
    const { reply_to: replyTo, correlation_id: correlation } = propertiesOf(message);
    const key = wholeText(replyTo!);
    if (key === undefined) return;
    if (restored && message.exchange === CROSSING_EXCHANGE && isTopic(key) && !isServerNamed(key)) {
      this.remember(topicOf(key), UNKNOWN_REQUESTER, correlation, message.routingKey);
    }
    this.#byKey.get(key)?.receivers.add(user);
  }

  /**
   * Returns the Response Topic that a publish to the default exchange answers. Its user must have
   * received the request, or the message must have the request's correlation id.
   */
  answeredBy(user: string | null, message: AmqpMessage): ResponseTopic | undefined {
    const { routingKey: key } = message;
    const named = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (named === undefined || named.receivers.has(user)) return named;
    return this.isCorrelated(message) ? named : undefined;
  }

  /** Whether a publish has the correlation id of a request whose `reply_to` is its routing key. */
  isCorrelated(message: AmqpMessage): boolean {
    const { correlation_id: id } = propertiesOf(message);
    return id !== undefined && this.#correlations.has(correlated(message.routingKey, id));
  }
}

/**
 * Whether the known topic keeps its key. Several topics can have one key, such as `a/b` and `a.b`.
 * A requester who may read its topic wins, and otherwise the topic with fewer dots wins.
 */
function outranks(known: ResponseTopic, named: ResponseTopic): boolean {
  // A restored request ranks below a job, because it has lost the dots within the levels of its topic.
  const trust = ({ requester: { reads }, restoredKey }: ResponseTopic) =>
    reads ? 3 : reads === false ? 0 : restoredKey === undefined ? 2 : 1;
  return (trust(known) - trust(named) || levels(known.topic) - levels(named.topic)) > 0;
}

function correlated(key: string, correlation: Uint8Array): string {
  return `${key}\0${String.fromCharCode(...correlation)}`;
}

function oldest(entries: ReadonlySet<string> | ReadonlyMap<string, unknown>): string {
  return entries.keys().next().value!;
}
