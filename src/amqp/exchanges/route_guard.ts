import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { EVERY_LEVEL, type WholeLevels } from "../../auth/acl/key_patterns.ts";
import type { Log } from "../../platform/log.ts";
import { keyOf, topicOf } from "../crossing/names.ts";
import type { AmqpCounters, WithheldCause } from "../counters.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { Binding } from "./exchange.ts";

/**
 * The user whose publish permissions are checked while a message is routed. This is the publisher,
 * or for a dead letter the user who declared the queue that it came from.
 */
export interface Author {
  /**
   * The publisher's user name, or null for an operator who publishes through the management API.
   */
  readonly user: string | null;
  /** The user's ACL rules, or undefined if the ACL file does not restrict this user. */
  readonly rules: ClientRules | undefined;
  /** The MQTT topic of the message. It is set only if an MQTT client published the message. */
  readonly topic?: string;
  readonly clientId?: string;
}

/**
 * Describes how a dead-lettered message was first published. The ACL rules for its original topic
 * still apply when the dead letter is routed.
 */
export interface DeadLetterOrigin {
  /**
   * The original MQTT topic of the message. It is recorded only if a topic level contains a dot,
   * because the routing key then does not identify the topic.
   */
  readonly topic: string | undefined;
  /**
   * Whether the message, before it was dead-lettered, passed through `amq.topic` with a routing key
   * for which `matches` returns true.
   */
  crossedUnder(matches: (key: string) => boolean): boolean;
}

/** Describes a message that the ACL check stopped from reaching one queue or exchange. */
export interface WithheldCopy {
  readonly cause: WithheldCause;
  readonly destination: string;
  readonly key: string;
  /** The user who lacks the permission that the message needed, or null if that user is unknown. */
  readonly user: string | null;
}

/**
 * Checks the ACL file's topic permissions at each step while one message is routed through AMQP
 * exchanges. It is used for MQTT and AMQP publishes, transactions, the management API and dead
 * letters. No guard is created if there is no ACL file, or if forwarding between MQTT and
 * `amq.topic` is turned off.
 */
export class RouteGuard {
  /**
   * The queues and exchanges that the ACL check has stopped this message from reaching. It is
   * undefined while there is none.
   */
  withheld: WithheldCopy[] | undefined;

  /**
   * @param empty true if the message has no body. On a topic that stores only its latest value, an
   *   empty message deletes the value and needs the `delete` permission.
   */
  constructor(
    private readonly permissions: AmqpPermissions,
    private readonly author: Author,
    private readonly empty: boolean,
    private readonly origin?: DeadLetterOrigin,
  ) {}

  /**
   * Returns a new ACL guard for the same message, with an empty list of blocked destinations. It is
   * used for trial routing.
   */
  fresh(): RouteGuard {
    return new RouteGuard(this.permissions, this.author, this.empty, this.origin);
  }

  /**
   * Returns an ACL guard for routing a dead letter. That guard also checks the permissions for the
   * topic on which the message was first published.
   */
  withOrigin(origin: DeadLetterOrigin): RouteGuard {
    return new RouteGuard(this.permissions, this.author, this.empty, origin);
  }

  /**
   * Whether the ACL lets a message enter `amq.topic` indirectly, through a binding, an alternate
   * exchange or a dead-letter exchange. `owner` is the user who set up that route. Either the
   * publisher or `owner` must be allowed to publish with each of `keys`, and neither may have a
   * deny rule for them.
   */
  entersTopics(owner: string | null, keys: readonly string[], destination: string): boolean {
    const { permissions, author, empty } = this;
    const ownerRules = permissions.rulesOf(owner);
    for (const key of keys) {
      const topic = author.topic ?? topicOf(key);
      let user = owner;
      if (author.rules?.deniesKey(topic)) user = author.user;
      else if (!ownerRules?.deniesKey(topic)) {
        // The MQTT side has already checked the publisher's grants.
        if (author.topic !== undefined || permissions.writesKey(author.user, key, empty)) continue;
        if (permissions.writesKey(owner, key, empty)) continue;
      }
      return this.withhold({ cause: "not_authorized", destination, key, user });
    }
    return true;
  }

  /**
   * Whether the user who created a binding on `amq.topic` may read the topic of the message that is
   * being routed.
   */
  reads(binding: Binding, key: string): boolean {
    return this.permissions.hears(binding, this.author.topic ?? topicOf(key));
  }

  /**
   * Whether the user who created a binding has a deny rule for reading the message's topic. It is
   * checked on exchanges that the message reaches after it has passed through `amq.topic`.
   */
  deniesReading({ boundBy }: Binding, key: string): boolean {
    const topic = this.author.topic ?? topicOf(key);
    return this.permissions.rulesOf(boundBy)?.deniesReading(topic) ?? false;
  }

  /**
   * Whether a dead letter must not follow a binding, because the binding's creator has a deny rule
   * for reading the message's original topic.
   */
  deniesOrigin({ boundBy }: Binding): boolean {
    const { origin } = this;
    const rules = origin && this.permissions.rulesOf(boundBy);
    if (origin === undefined || rules === undefined) return false;
    if (origin.topic !== undefined && rules.deniesReading(origin.topic)) return true;
    return origin.crossedUnder((key) => rules.deniesReadingKey(topicOf(key)));
  }

  /**
   * Whether a dead letter may follow a binding although its original MQTT topic has a dot inside a
   * level. Such a dot becomes a separator in the routing key, so a binding for a different topic
   * can match. The publisher's permissions are no longer known. A binding that matches only because
   * of such dots must therefore name each dotted level literally, without wildcards.
   */
  #deadLetterPassesDots({ exchange, routingKey, destination }: Binding, key: string): boolean {
    const topic = this.origin?.topic;
    if (topic === undefined || exchange.type !== "topic" || keyOf(topic) !== key) return true;
    const spelled = this.permissions.dottedLevels.spelledOut(routingKey, topic);
    return spelled === undefined ||
      topic.split("/").every((level, i) => spelled[i] || !level.includes(".")) ||
      this.withhold({ cause: "dotted_level", destination: destination.name, key, user: null });
  }

  /**
   * Whether a message may follow a binding that matches its routing key `key`. The MQTT topics
   * `a.b/c` and `a/b/c` have the same key, so a publisher could use dots to reach bindings for a
   * forbidden topic. If the binding matches only because of such dots, the publisher must also be
   * allowed to publish with that key.
   */
  passesDots(binding: Binding, key: string): boolean {
    const { topic } = this.author;
    if (topic === undefined) return this.#deadLetterPassesDots(binding, key);
    if (!topic.includes(".")) return true;
    const { exchange: { type }, routingKey, destination } = binding;
    if (type === "direct") return this.passesByName(key, destination.name);
    const spelled = type === "topic"
      ? this.permissions.dottedLevels.spelledOut(routingKey, topic)
      : undefined;
    return spelled === undefined ||
      this.#ownsKey(topic, key, (level) => spelled[level], destination.name);
  }

  /**
   * Whether a message may go to a destination that is selected by the exact routing key, as in a
   * direct exchange. The MQTT topics `a.b/c` and `a/b/c` have the same key. So if the topic
   * contains a dot, the publisher must also be allowed to publish with that key.
   */
  passesByName(key: string, destination: string): boolean {
    const { topic } = this.author;
    return !topic?.includes(".") || this.#ownsKey(topic, key, EVERY_LEVEL, destination);
  }

  #ownsKey(topic: string, key: string, spelled: WholeLevels, destination: string): boolean {
    const { rules, user } = this.author;
    return rules === undefined || rules.mayPublishKey(topic, this.empty, spelled) ||
      this.withhold({ cause: "dotted_level", destination, key, user });
  }

  /**
   * Whether a deny rule of the ACL forbids the message's publisher to publish with any of these
   * routing keys.
   */
  deniesAny(keys: readonly string[]): boolean {
    const { rules, topic } = this.author;
    return rules !== undefined && keys.some((key) => rules.deniesKey(topic ?? topicOf(key)));
  }

  withhold(copy: WithheldCopy): false {
    (this.withheld ??= []).push(copy);
    return false;
  }

  /**
   * Counts and logs each destination that the ACL check stopped the message from reaching. Do not
   * call it after a trial routing, which delivers nothing.
   */
  report(host: Reporting): void {
    if (this.withheld === undefined) return;
    const { clientId, topic = this.origin?.topic } = this.author;
    for (const copy of this.withheld) reportWithheld(host, copy, { clientId, topic });
  }
}

interface Reporting {
  readonly counters: AmqpCounters;
  readonly log: Log;
}

/** Counts and logs that the ACL check stopped a message from reaching one destination. */
export function reportWithheld(
  { counters, log }: Reporting,
  { cause, destination, key, user }: WithheldCopy,
  { clientId, topic }: Pick<Author, "clientId" | "topic">,
): void {
  counters.withheld.add(cause);
  log.warn("withheld an AMQP copy whose routing key a user may not write", {
    client: clientId,
    user: user ?? "",
    topic,
    key,
    destination,
    reason: cause,
  });
}
