import { levels } from "../../topics/filter.ts";
import { CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { AmqpMessage } from "../message.ts";
import { isServerNamed } from "../permissions.ts";
import { hasProperty, propertiesOf } from "../wire/properties.ts";
import { wholeText } from "../wire/text.ts";
import { isTopic, keyOf, topicOf } from "./names.ts";
import { accountOfOwner } from "../owner.ts";

/**
 * The most Response Topics remembered for one requester. The limit for all is twice this number.
 */
const REMEMBERED = 16_384;

interface RequestingUser {
  /** The user name, or the client id if there is no ACL file. */
  readonly name: string;
  /** Whether the requester may read its Response Topic. Undefined if the requester is unknown. */
  readonly reads: boolean | undefined;
}

export interface ResponseTopic {
  readonly topic: string;
  readonly requester: RequestingUser;
  /** The AMQP users who received such a request. Their answers need no correlation id. */
  readonly receivers: Set<string | null>;
  /**
   * The request's routing key, set only if it was restored from storage. Storage does not record
   * who sent it, so any user who may publish with this key counts as a possible sender.
   */
  readonly restoredKey: string | undefined;
}

/** A stored message does not record who published it. */
const UNKNOWN_REQUESTER: RequestingUser = { name: "", reads: undefined };

/**
 * Remembers the Response Topics of recent MQTT requests, so that AMQP services can answer them. A
 * service publishes its answer with the request's `reply_to` as the routing key. This class maps
 * that key back to the MQTT topic.
 *
 * The routing key alone does not make a message an answer. If it did, an MQTT client could choose
 * the Response Topic `orders` and receive everyone's messages with the routing key `orders`. So the
 * sender must also have received the request, or must give the request's correlation id.
 */
export class ResponseTopics {
  /** By routing key, oldest first. */
  readonly #byKey = new Map<string, ResponseTopic>();
  readonly #keysOf = new Map<string, Set<string>>();
  /** The most recent requests, each as the key of its Response Topic and its correlation id. */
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
   * Notes that `user` has received a request and may reply to it. Response Topics are kept only in
   * memory, so that of a `restored` message is rebuilt from its `reply_to`.
   */
  delivered(user: string | null, message: AmqpMessage, restored = false): void {
    if (this.#byKey.size === 0 && !restored || !hasProperty(message, "reply_to")) return;
    const { reply_to: replyTo, correlation_id: correlation } = propertiesOf(message);
    const key = wholeText(replyTo!);
    if (key === undefined) return;
    if (restored && message.exchange === CROSSING_EXCHANGE && isTopic(key) && !isServerNamed(key)) {
      this.remember(topicOf(key), UNKNOWN_REQUESTER, correlation, message.routingKey);
    }
    this.#byKey.get(key)?.receivers.add(accountOfOwner(user));
  }

  /** Returns the Response Topic if `message` answers an MQTT request, and otherwise undefined. */
  answeredBy(user: string | null, message: AmqpMessage): ResponseTopic | undefined {
    const { routingKey: key } = message;
    const named = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (named === undefined || named.receivers.has(accountOfOwner(user))) return named;
    return this.isCorrelated(message) ? named : undefined;
  }

  isCorrelated(message: AmqpMessage): boolean {
    const { correlation_id: id } = propertiesOf(message);
    return id !== undefined && this.#correlations.has(correlated(message.routingKey, id));
  }
}

/**
 * Whether `known` keeps the answers when two topics have the same key, such as `a/b` and `a.b`. A
 * topic that its requester may read is preferred, and in a tie the one with fewer dots.
 */
function outranks(known: ResponseTopic, named: ResponseTopic): boolean {
  // A restored request ranks below a job, because it has lost the dots within its topic's levels.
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
