import { levels } from "../../topics/filter.ts";
import { CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { AmqpMessage } from "../message.ts";
import { isServerNamed } from "../permissions.ts";
import { hasProperty, propertiesOf } from "../wire/properties.ts";
import { wholeText } from "../wire/text.ts";
import { isTopic, keyOf, topicOf } from "./names.ts";
import { userOf } from "../owner.ts";

/**
 * The maximum number of MQTT Response Topics that are remembered for one requesting user. The limit
 * for all users together is twice this number.
 */
const REMEMBERED = 16_384;

export interface RequestingUser {
  /**
   * The user name of the MQTT client that sent the request, or its client id if there is no ACL
   * file.
   */
  readonly name: string;
  /**
   * Whether the requesting MQTT client may read its own Response Topic. It is undefined if that
   * client is unknown, for example after a broker restart.
   */
  readonly reads: boolean | undefined;
}

export interface ResponseTopic {
  readonly topic: string;
  readonly requester: RequestingUser;
  /**
   * The AMQP users who have received a request with this MQTT Response Topic as its `reply_to`.
   * Their answers are forwarded to the topic even without a correlation id.
   */
  readonly receivers: Set<string | null>;
  /**
   * The AMQP routing key that the request was published with. It is set only if the request was
   * loaded from storage after a restart.
   *
   * Storage does not record who sent a request. The broker therefore treats any user who may
   * publish with this routing key as a possible sender.
   */
  readonly restoredKey: string | undefined;
}

/**
 * Stands for the unknown sender of an MQTT request that was restored from storage. A stored message
 * does not record who published it.
 */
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
  /** The Response Topics by routing key, oldest first. */
  readonly #byKey = new Map<string, ResponseTopic>();
  readonly #keysOf = new Map<string, Set<string>>();
  /**
   * Identifies the most recent MQTT requests, so that the broker can recognize AMQP replies to
   * them. Each string joins two parts of a request: its Response Topic, converted to a routing key,
   * and its correlation id.
   */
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
   * Called when a message is delivered to the AMQP user `user`. If the message is an MQTT request,
   * notes that this user may reply to it. The broker then forwards the user's replies to the
   * request's Response Topic.
   * @param restored true if the message was stored before a restart. Response Topics are kept only
   *   in memory, so the topic is then rebuilt from the message's `reply_to`.
   */
  delivered(user: string | null, message: AmqpMessage, restored = false): void {
    if (this.#byKey.size === 0 && !restored || !hasProperty(message, "reply_to")) return;
    const { reply_to: replyTo, correlation_id: correlation } = propertiesOf(message);
    const key = wholeText(replyTo!);
    if (key === undefined) return;
    if (restored && message.exchange === CROSSING_EXCHANGE && isTopic(key) && !isServerNamed(key)) {
      this.remember(topicOf(key), UNKNOWN_REQUESTER, correlation, message.routingKey);
    }
    this.#byKey.get(key)?.receivers.add(userOf(user));
  }

  /**
   * If `message` is an AMQP reply to an MQTT request, returns the Response Topic of that request.
   * Otherwise returns undefined.
   *
   * The message's routing key must be the request's `reply_to`. In addition, one of these must be
   * true:
   *
   * - The message has the request's correlation id.
   * - The request was delivered to `user`, the publisher of the message.
   */
  answeredBy(user: string | null, message: AmqpMessage): ResponseTopic | undefined {
    const { routingKey: key } = message;
    const named = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (named === undefined || named.receivers.has(userOf(user))) return named;
    return this.isCorrelated(message) ? named : undefined;
  }

  /**
   * Whether an AMQP message matches a recent MQTT request in two ways: its routing key is the
   * request's `reply_to`, and both have the same correlation id.
   */
  isCorrelated(message: AmqpMessage): boolean {
    const { correlation_id: id } = propertiesOf(message);
    return id !== undefined && this.#correlations.has(correlated(message.routingKey, id));
  }
}

/**
 * Chooses between two MQTT Response Topics with the same AMQP routing key, such as `a/b` and `a.b`.
 * The chosen topic gets the AMQP answers. Returns true for the earlier topic (`known`), and false
 * for the new one (`named`).
 *
 * A topic is preferred if its requesting client has permission to read it. In a tie, the topic with
 * fewer dots is preferred.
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
