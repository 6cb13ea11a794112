import { levels } from "../../topics/filter.ts";
import type { AmqpMessage } from "../message.ts";
import { hasProperty, propertiesOf } from "../wire/properties.ts";
import { wholeText } from "../wire/text.ts";
import { keyOf } from "./names.ts";

/** One requester has at most this many Response Topics remembered, and all together twice as many. */
const REMEMBERED = 16_384;

export interface RequestingUser {
  /** The user, or the client id where there is no ACL file. */
  readonly name: string;
  /** Whether it may read the Response Topic. Undefined for a job, which does not record its publisher. */
  readonly reads: boolean | undefined;
}

export interface ResponseTopic {
  readonly topic: string;
  readonly requester: RequestingUser;
  /** The AMQP users who were handed a message with it as `reply_to`. */
  readonly receivers: Set<string | null>;
}

/**
 * The Response Topics of requests that crossed lately. A server written for RabbitMQ answers through the
 * default exchange with `reply_to` as the key, and this is how such a key is known to mean a topic. A device
 * may name any topic, so the key means it only to those who have seen the request.
 */
export class ResponseTopics {
  /** By routing key, the oldest first. */
  readonly #byKey = new Map<string, ResponseTopic>();
  readonly #keysOf = new Map<string, Set<string>>();
  /** The key and the correlation id of the latest requests. */
  readonly #correlations = new Set<string>();

  remember(topic: string, requester: RequestingUser, correlation: Uint8Array | undefined): void {
    const key = keyOf(topic);
    if (correlation !== undefined) {
      this.#correlations.add(correlated(key, correlation));
      if (this.#correlations.size > REMEMBERED) {
        this.#correlations.delete(oldest(this.#correlations));
      }
    }
    const known = this.#byKey.get(key);
    const named = { topic, requester, receivers: known?.receivers ?? new Set<string | null>() };
    const kept = known !== undefined && outranks(known, named) ? known : named;
    this.#forget(key);
    const keys = this.#keysOf.get(kept.requester.name) ?? new Set<string>();
    this.#keysOf.set(kept.requester.name, keys.add(key));
    this.#byKey.set(key, kept);
    // Whoever names very many topics pushes out its own.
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

  /** Notes that `user` was handed a message. It may be a request itself, or one that a server passed on. */
  delivered(user: string | null, message: AmqpMessage): void {
    if (this.#byKey.size === 0 || !hasProperty(message, "reply_to")) return;
    const key = wholeText(propertiesOf(message).reply_to!);
    if (key !== undefined) this.#byKey.get(key)?.receivers.add(user);
  }

  /** What a publish to the default exchange answers: a request that its user got, or whose correlation id it has. */
  answeredBy(user: string | null, message: AmqpMessage): ResponseTopic | undefined {
    const { routingKey: key } = message;
    const named = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (named === undefined || named.receivers.has(user)) return named;
    const { correlation_id: correlation } = propertiesOf(message);
    return correlation && this.#correlations.has(correlated(key, correlation)) ? named : undefined;
  }
}

/**
 * Several topics have one key, such as `a/b` and `a.b`. The key stays with a requester who may read its
 * topic, and among equals with the topic that has fewer dots.
 */
function outranks(known: ResponseTopic, named: ResponseTopic): boolean {
  const trust = ({ requester: { reads } }: ResponseTopic) =>
    reads ? 2 : reads === undefined ? 1 : 0;
  return (trust(known) - trust(named) || levels(known.topic) - levels(named.topic)) > 0;
}

function correlated(key: string, correlation: Uint8Array): string {
  return `${key}\0${String.fromCharCode(...correlation)}`;
}

function oldest(entries: ReadonlySet<string> | ReadonlyMap<string, unknown>): string {
  return entries.keys().next().value!;
}
