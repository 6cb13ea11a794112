import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { EVERY_LEVEL, type WholeLevels } from "../../auth/acl/key_patterns.ts";
import type { Log } from "../../platform/log.ts";
import { keyOf, topicOf } from "../crossing/names.ts";
import type { AmqpCounters, WithheldCause } from "../counters.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { Binding } from "./exchange.ts";

/**
 * The user who chose a message's routing keys. For a dead letter it is the user who declared the
 * queue.
 */
export interface Author {
  /** The user name, or null for an operator. */
  readonly user: string | null;
  /** The user's rules, or undefined if the ACL file does not restrict this user. */
  readonly rules: ClientRules | undefined;
  /** The topic and the client id, if the message was published by MQTT. */
  readonly topic?: string;
  readonly clientId?: string;
}

/** The part of a dead letter's history that the rules about topics apply to. */
export interface DeadLetterOrigin {
  /** The MQTT topic, if it has dots within a level and was recorded with the message. */
  readonly topic: string | undefined;
  /** Whether the message came through `amq.topic` under a routing key that `matches` accepts. */
  crossedUnder(matches: (key: string) => boolean): boolean;
}

/** A copy that a queue or an exchange did not get. */
export interface WithheldCopy {
  readonly cause: WithheldCause;
  readonly destination: string;
  readonly key: string;
  /** The user who lacks the right. */
  readonly user: string | null;
}

/**
 * Applies the ACL file's rules about topics to one message at each step of its route. Publishes of both
 * protocols, commits, the management API and dead letters all pass through here. There is no guard where
 * there is no ACL file or no crossing.
 */
export class RouteGuard {
  /** The copies that were withheld so far; undefined while there is none. */
  withheld: WithheldCopy[] | undefined;

  /** @param empty the message has no body, which on a `latest` channel is a deletion */
  constructor(
    private readonly permissions: AmqpPermissions,
    private readonly author: Author,
    private readonly empty: boolean,
    private readonly origin?: DeadLetterOrigin,
  ) {}

  /** Returns a guard for the same message that has withheld nothing yet. */
  fresh(): RouteGuard {
    return new RouteGuard(this.permissions, this.author, this.empty, this.origin);
  }

  /** Returns a guard for a dead letter, which also applies the rules of the message's first route. */
  withOrigin(origin: DeadLetterOrigin): RouteGuard {
    return new RouteGuard(this.permissions, this.author, this.empty, origin);
  }

  /**
   * Whether the message may go on to `amq.topic` by a binding, an alternate exchange or a dead-letter exchange
   * that `owner` set up. A grant of either user suffices, and a denial of either outweighs it.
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

  /** Whether the user of a binding to `amq.topic` may read the message. */
  reads(binding: Binding, key: string): boolean {
    return this.permissions.hears(binding, this.author.topic ?? topicOf(key));
  }

  /** Whether the user of a binding further behind `amq.topic` is denied the message. */
  deniesReading({ boundBy }: Binding, key: string): boolean {
    const topic = this.author.topic ?? topicOf(key);
    return this.permissions.rulesOf(boundBy)?.deniesReading(topic) ?? false;
  }

  /** Whether the user of a binding is denied the topic that a dead letter had in `amq.topic`. */
  deniesOrigin({ boundBy }: Binding): boolean {
    const { origin } = this;
    const rules = origin && this.permissions.rulesOf(boundBy);
    if (origin === undefined || rules === undefined) return false;
    if (origin.topic !== undefined && rules.deniesReading(origin.topic)) return true;
    return origin.crossedUnder((key) => rules.deniesReadingKey(topicOf(key)));
  }

  /**
   * Applies the rule about dots to a dead letter. Its publisher is unknown by now, so a binding that matches
   * only because of the dots has to spell out every level that contains one.
   */
  #deadLetterPassesDots({ exchange, routingKey, destination }: Binding, key: string): boolean {
    const topic = this.origin?.topic;
    if (topic === undefined || exchange.type !== "topic" || keyOf(topic) !== key) return true;
    const spelled = this.permissions.dottedLevels.spelledOut(routingKey, topic);
    return spelled === undefined ||
      topic.split("/").every((level, i) => spelled[i] || !level.includes(".")) ||
      this.withhold({ cause: "dotted_level", destination: destination.name, key, user: null });
  }

  /** Whether a binding that matches `key` gets its copy, although dots in the topic may be why it matches. */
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

  /** Applies the rule about dots to a destination that is addressed by the exact key. */
  passesByName(key: string, destination: string): boolean {
    const { topic } = this.author;
    return !topic?.includes(".") || this.#ownsKey(topic, key, EVERY_LEVEL, destination);
  }

  #ownsKey(topic: string, key: string, spelled: WholeLevels, destination: string): boolean {
    const { rules, user } = this.author;
    return rules === undefined || rules.mayPublishKey(topic, this.empty, spelled) ||
      this.withhold({ cause: "dotted_level", destination, key, user });
  }

  /** Whether the author is denied any of these keys. */
  deniesAny(keys: readonly string[]): boolean {
    const { rules, topic } = this.author;
    return rules !== undefined && keys.some((key) => rules.deniesKey(topic ?? topicOf(key)));
  }

  withhold(copy: WithheldCopy): false {
    (this.withheld ??= []).push(copy);
    return false;
  }

  /** Counts and logs the withheld copies. Do not call it for a trial routing. */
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

/** Counts and logs one withheld copy. */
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
