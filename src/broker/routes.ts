import { TopicHolders } from "../topics/holder.ts";
import { CERTIFICATES, isSystem, levels, topicFault } from "../topics/filter.ts";
import { utf8Length } from "../storage/record.ts";
import type { Limits } from "../config/configuration.ts";
import { Reason, type Refusal } from "./refusals/reason.ts";
import type { Destination } from "./destination.ts";
import { CONTROL_CHARACTER } from "./control_characters.ts";

/**
 * The destination of a publish. It depends only on the topic, and changes only when a configuration
 * reload adds a channel or switches the Sparkplug certificates.
 */
export type Route =
  | { readonly kind: "channel"; readonly channel: Destination } & TopicTraits
  | { readonly kind: "broadcast" } & TopicTraits
  | { readonly kind: "control"; readonly request: ControlTopic }
  | { readonly kind: "refused"; readonly refusal: Refusal };

interface TopicTraits {
  readonly hasControlCharacter?: true;
}

export type ControlTopic =
  | { readonly verb: "catalogue"; readonly channel: string }
  | { readonly verb: "get" }
  | { readonly verb: "seek"; readonly channel: string }
  | { readonly verb: "response"; readonly queue: string }
  | { readonly verb: "compare" }
  | { readonly verb: "disconnect" };

export interface Placement<Channel extends Destination> {
  readonly channel: Channel;
  readonly filters: readonly string[];
  /** True for the dead-letter channel of a queue (`<queue>__dlq`). */
  readonly deadLetter: boolean;
}

/** The maximum number of topics in the route cache. Publishers tend to repeat topics. */
const CACHED_TOPICS = 8_192;

const RESERVED = "$saguin/";
/**
 * The control topic to which another saguin broker's bridge sends queries, to compare the topic
 * values that the two brokers store.
 */
export const COMPARISON_TOPIC = "$saguin/bridge/values";
const NOT_DEFINED = "this is not a topic saguin defines";

/**
 * The result of a client's publish to a `$SYS` topic: the message is dropped, but the connection
 * stays open. This is not counted as an error, because bridges such as mosquitto's publish their
 * connection state to `$SYS` by default.
 */
export const DROPPED: Refusal = {
  code: Reason.NotAuthorized,
  reason: "what is published under $SYS is dropped",
};

/** Decides from the topic where a publish goes. */
export class Routes<Channel extends Destination = Destination> {
  #holders!: TopicHolders<Placement<Channel>>;
  readonly #byName = new Map<string, Placement<Channel>>();
  #cache = new Map<string, Route>();
  #keepsCertificates = false;

  constructor(placements: readonly Placement<Channel>[], private readonly limits: Limits) {
    this.add(placements);
  }

  add(placements: readonly Placement<Channel>[]): void {
    for (const placement of placements) this.#byName.set(placement.channel.name, placement);
    const claims: [string, Placement<Channel>][] = [];
    for (const placement of this.#byName.values()) {
      for (const filter of placement.filters) claims.push([filter, placement]);
    }
    this.#holders = new TopicHolders(claims);
    this.#cache.clear();
  }

  set keepsCertificates(isOn: boolean) {
    this.#keepsCertificates = isOn;
    this.#cache.clear();
  }

  /** Returns true if only the broker publishes on `topic`, because it keeps certificates there. */
  isCertificate(topic: string): boolean {
    return this.#keepsCertificates && `${topic}/`.startsWith(CERTIFICATES);
  }

  channel(name: string): Channel | undefined {
    return this.#byName.get(name)?.channel;
  }

  placements(): Iterable<Placement<Channel>> {
    return this.#byName.values();
  }

  placement(name: string): Placement<Channel> | undefined {
    return this.#byName.get(name);
  }

  /** Returns the channel that `topic` belongs to, which may be a dead-letter channel. */
  holder(topic: string): Channel | undefined {
    return this.#holders.holder(topic)?.channel;
  }

  /** Returns true for a topic of a queue, or of its dead letters. */
  holdsJobs(topic: string): boolean {
    const placement = this.#holders.holder(topic);
    return placement !== undefined && (placement.deadLetter || placement.channel.kind === "queue");
  }

  touched(filter: string): Channel[] {
    return this.#holders.touched(filter).map((placement) => placement.channel);
  }

  /** Returns the channels that hold topics of `filter`, each with the part of it that it holds. */
  holding(filter: string): { filter: string; value: Placement<Channel> }[] {
    return this.#holders.holding(filter);
  }

  /** Returns the queue channel that covers all topics matching `filter`. */
  insideQueue(filter: string): Channel | undefined {
    const channel = this.#holders.inside(filter)?.value.channel;
    return channel?.kind === "queue" ? channel : undefined;
  }

  route(topic: string): Route {
    let route = this.#cache.get(topic);
    if (route === undefined) {
      route = this.#resolve(topic);
      if (this.#cache.size >= CACHED_TOPICS) this.#cache = new Map();
      this.#cache.set(topic, route);
    }
    return route;
  }

  #resolve(topic: string): Route {
    const refusal = this.topicRefusal(topic);
    if (refusal !== undefined) return { kind: "refused", refusal };
    if (topic.startsWith(RESERVED)) return this.#control(topic);
    if (this.isCertificate(topic)) {
      return refused(Reason.NotAuthorized, `only the broker publishes below ${CERTIFICATES}`);
    }
    const placement = this.#holders.holder(topic);
    const traits: TopicTraits = CONTROL_CHARACTER.test(topic) ? { hasControlCharacter: true } : {};
    if (placement === undefined) return { kind: "broadcast", ...traits };
    if (placement.deadLetter) {
      return refused(
        Reason.NotAuthorized,
        `${placement.channel.name} takes records from its queue only`,
      );
    }
    return { kind: "channel", channel: placement.channel, ...traits };
  }

  /** These rules also apply to Wills. */
  topicRefusal(topic: string): Refusal | undefined {
    if (isSystem(topic)) return DROPPED;
    if (utf8Length(topic) > this.limits.maxTopicLength) {
      return {
        code: Reason.TopicNameInvalid,
        reason: `the topic is longer than limits.max_topic_length (${this.limits.maxTopicLength})`,
        limit: "max_topic_length",
      };
    }
    // The level limit does not apply to `$saguin/` topics, or a low limit would refuse the
    // responses of queue workers.
    if (!topic.startsWith(RESERVED) && levels(topic) > this.limits.maxTopicLevels) {
      return {
        code: Reason.TopicNameInvalid,
        reason:
          `the topic has more levels than limits.max_topic_levels (${this.limits.maxTopicLevels})`,
        limit: "max_topic_levels",
      };
    }
    if (topic.startsWith("$share/")) {
      return { code: Reason.TopicNameInvalid, reason: "a topic cannot begin with $share/" };
    }
    const fault = topicFault(topic);
    return fault === undefined ? undefined : { code: Reason.TopicNameInvalid, reason: fault };
  }

  #control(topic: string): Route {
    const levels = topic.slice(RESERVED.length).split("/", 4);
    const [first, name, verb] = levels;
    if (topic === "$saguin/kv/get") return { kind: "control", request: { verb: "get" } };
    if (topic === COMPARISON_TOPIC) return { kind: "control", request: { verb: "compare" } };
    if (topic === "$saguin/sessions/disconnect") {
      return { kind: "control", request: { verb: "disconnect" } };
    }
    if (first === "catalogue" && levels.length >= 2 && name !== "") {
      if (levels.length > 2) {
        return refused(Reason.TopicNameInvalid, "a channel name is one topic level");
      }
      return { kind: "control", request: { verb: "catalogue", channel: name } };
    }
    if (levels.length === 3 && name !== "") {
      if (first === "consumer" && verb === "seek") return this.#seek(name);
      if (first === "queue" && verb === "response") return this.#response(name);
    }
    return refused(Reason.TopicNameInvalid, NOT_DEFINED);
  }

  #seek(name: string): Route {
    const channel = this.channel(name);
    if (channel === undefined) {
      return refused(Reason.TopicNameInvalid, `there is no channel ${name}`);
    }
    if (channel.kind !== "append") {
      return refused(
        Reason.TopicNameInvalid,
        `${name} is a ${channel.kind} channel; only append channels are sought in`,
      );
    }
    return { kind: "control", request: { verb: "seek", channel: name } };
  }

  #response(name: string): Route {
    const channel = this.channel(name);
    if (channel === undefined) {
      return refused(Reason.TopicNameInvalid, `there is no channel ${name}`);
    }
    if (channel.kind !== "queue") {
      return refused(Reason.TopicNameInvalid, `${name} is a ${channel.kind} channel, not a queue`);
    }
    return { kind: "control", request: { verb: "response", queue: name } };
  }
}

export function channelOf(route: Route): Destination | undefined {
  return route.kind === "channel" ? route.channel : undefined;
}

function refused(code: Refusal["code"], reason: string): Route {
  return { kind: "refused", refusal: { code, reason } };
}
