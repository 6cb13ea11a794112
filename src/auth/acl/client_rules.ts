/**
 * The permission checks for one client. They do not validate topics and filters, because the broker
 * refuses invalid ones before it consults the ACL.
 */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { compareExactness, covers } from "../../topics/filter.ts";
import type { TopicHolders } from "../../topics/holder.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { AskedRights } from "./asked_rights.ts";
import { CHANNEL_VERBS, type Feature, type Verb } from "./file/document.ts";
import { channelRulesFor } from "./file/taken_topics.ts";
import type { AllowingRule, Grants, WithheldRule } from "./grants.ts";
import { splitAtDots, type WholeLevels } from "./key_patterns.ts";
import { QUEUE_FORM, queueNameIn } from "../../topics/queue_filter.ts";

const SEEK_REPLY = /^\$saguin\/consumer\/([^/]+)\/seek\/reply$/;

export type TopicVerb = "read" | "write";

/** The `channel` rule that would give a role back what a channel has taken from a `topic` rule. */
export interface MissingChannelRule {
  readonly channel: string;
  readonly role: string;
  readonly refused: TopicVerb;
  /** The filter of the `topic` rule, still with `%u` and `%c`. */
  readonly filter: string;
  /** Returns the rule in YAML, which is too slow for every refusal. */
  readonly text: () => string;
}

/** One client's permissions. `channel` is undefined for a topic that belongs to no channel. */
export interface ClientRules {
  /** Set if a back end decides this client's topics. It must be asked before a check. */
  readonly asked?: AskedRights;
  /** In a `latest` channel, an `empty` payload deletes the value and needs `delete`. */
  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean;
  /** Explains a refused publish or read, if a `topic` rule allows it and the client has no rule for `channel`. */
  missingRule?(topic: string, channel: string, verb: TopicVerb): MissingChannelRule | undefined;
  /** Explains a filter that `maySubscribe` refuses in the same way, for each channel that it reaches. */
  missingRulesOfFilter?(filter: string): MissingChannelRule[];
  /**
   * Whether the client may publish with the AMQP routing key of `topic`. This check is needed
   * because different topics can share a key: `a.b/c` and `a/b/c` both become `a.b.c`.
   */
  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean;
  /** A rule that denies writing `a/b` also denies `a.b`, because both have the same routing key. */
  deniesKey(topic: string): boolean;
  deniesReading(topic: string): boolean;
  /** Whether a deny rule forbids reading any topic that `filter` matches. */
  deniesPartOf?(filter: string): boolean;
  deniesWriting?(topic: string): boolean;
  /** Like `deniesKey`, but for reading. */
  deniesReadingKey(topic: string): boolean;
  /**
   * The client must be allowed to read every topic that the filter matches, unless the ACL file
   * sets `wide_filters: narrow`. Instead of that, `$saguin/queue/NAME` needs `consume`, and
   * `$saguin/consumer/NAME/seek/reply` needs `seek`. `filter` has no `$share` prefix; `written` is
   * the filter as the client wrote it.
   */
  maySubscribe(filter: string, written?: string): boolean;
  /** Like `maySubscribe`, but as if the ACL file did not set `wide_filters: narrow`. */
  grantsFilter?(filter: string): boolean;
  /** True if every subscription is accepted, but only the readable topics are delivered. */
  readonly narrows: boolean;
  /** True if the ACL file has an entry that matches the user, or if there is no ACL file. */
  readonly listed: boolean;
  /** This covers subscriptions, and requests for a topic's latest value. */
  mayRead(topic: string, channel: string | undefined): boolean;
  mayConsume(queue: string): boolean;
  maySeek(channel: string): boolean;
  /** Returns the verbs allowed on at least one topic of the channel, in display order. */
  verbs(channel: string): readonly Verb[];
  denies(feature: Feature): boolean;
  /** True if the client may disconnect other clients. */
  readonly mayDisconnect: boolean;
  readonly mayConnectAmqp: boolean;
  readonly rates: PublishRates;
  /**
   * The rules that are ignored, because the user name or client id cannot safely replace `%u` or
   * `%c`. They are logged once.
   */
  readonly withheld: readonly WithheldRule[];
}

/** This includes the dead-letter channels of queues. */
export type ChannelsByName = ReadonlyMap<string, ChannelConfiguration>;

/** The permissions of a superuser, and of every client when no ACL file is configured. */
export class EverythingAllowed implements ClientRules {
  readonly mayDisconnect = true;
  readonly mayConnectAmqp = true;
  readonly narrows = false;
  readonly listed = true;
  readonly withheld = [];

  constructor(
    private readonly channels: ChannelsByName,
    readonly rates: PublishRates,
  ) {}

  mayPublish(): boolean {
    return true;
  }

  mayPublishKey(): boolean {
    return true;
  }

  deniesKey(): boolean {
    return false;
  }

  deniesReading(): boolean {
    return false;
  }

  deniesReadingKey(): boolean {
    return false;
  }

  maySubscribe(): boolean {
    return true;
  }

  mayRead(): boolean {
    return true;
  }

  mayConsume(): boolean {
    return true;
  }

  maySeek(): boolean {
    return true;
  }

  verbs(channel: string): readonly Verb[] {
    const found = this.channels.get(channel);
    return found === undefined ? [] : CHANNEL_VERBS[found.type];
  }

  denies(): boolean {
    return false;
  }
}

/** Permissions according to the ACL file. A user whom no entry matches has none. */
export class GrantedRules implements ClientRules {
  readonly withheld: readonly WithheldRule[];

  constructor(
    private readonly channels: ChannelsByName,
    private readonly holders: TopicHolders<ChannelConfiguration>,
    private readonly grants: Grants | undefined,
    readonly rates: PublishRates,
    readonly narrows: boolean,
  ) {
    this.withheld = grants?.withheld ?? [];
  }

  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean {
    if (this.grants === undefined) return false;
    const deletes = empty && channel !== undefined && this.channels.get(channel)?.type === "latest";
    return this.grants.includes(deletes ? "delete" : "write", topic, channel);
  }

  missingRule(topic: string, channel: string, verb: TopicVerb): MissingChannelRule | undefined {
    const { grants } = this;
    const found = this.channels.get(channel);
    if (grants === undefined || found === undefined || this.#isDecided(grants, found)) {
      return undefined;
    }
    // No rule lets a client write dead letters, or get jobs by their topic.
    const isBarred = verb === "write"
      ? found.type === "append" && found.deadLetterOf !== undefined || grants.deniesWriting(topic)
      : found.type === "queue" || grants.deniesReading(topic);
    return isBarred ? undefined : this.#missing(channel, verb, grants.topicRuleFor(verb, topic));
  }

  missingRulesOfFilter(filter: string): MissingChannelRule[] {
    const { grants } = this;
    if (grants === undefined) return [];
    if (filter.startsWith(QUEUE_FORM)) return this.#missingOfQueue(grants, queueNameIn(filter));
    const rule = grants.deniesPartOf(filter) ? undefined : grants.topicRuleFor("read", filter);
    if (rule === undefined) return [];
    return [...new Set(this.holders.holding(filter).map(({ value }) => value))]
      .filter((channel) => channel.type !== "queue" && !this.#isDecided(grants, channel))
      .flatMap(({ name }) => this.#missing(name, "read", rule) ?? []);
  }

  /** Whoever has written a rule about a queue has thought of its jobs, and so of its dead letters. */
  #isDecided(grants: Grants, channel: ChannelConfiguration): boolean {
    if (grants.hasRuleFor(channel)) return true;
    const name = channel.type === "append" ? channel.deadLetterOf : undefined;
    const queue = name === undefined ? undefined : this.channels.get(name);
    return queue !== undefined &&
      (grants.hasRuleFor(queue) || queue.filters.some((own) => grants.deniesPartOf(own)));
  }

  /** A job goes to any free worker, so one `topic` rule must allow reading all of the queue. */
  #missingOfQueue(grants: Grants, name: string): MissingChannelRule[] {
    const queue = this.channels.get(name);
    if (queue?.type !== "queue" || grants.hasRuleFor(queue)) return [];
    const rule = grants.topicRuleFor("read", queue.filters[0]);
    const isAllowed = rule !== undefined &&
      queue.filters.every((own) => covers(rule.filter, own) && !grants.deniesPartOf(own));
    return isAllowed ? [this.#missing(name, "read", rule)!] : [];
  }

  #missing(
    channel: string,
    refused: TopicVerb,
    rule: AllowingRule | undefined,
  ): MissingChannelRule | undefined {
    if (rule === undefined) return undefined;
    const { role, filter, verbs } = rule;
    const text = () => channelRulesFor(filter, verbs, this.holders).get(channel)!;
    return { channel, role, refused, filter, text };
  }

  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean {
    const { grants, holders } = this;
    if (grants === undefined || grants.deniesKey(topic)) return false;
    const grantedOn = (channel: ChannelConfiguration | undefined) =>
      grants.includesKey(
        empty && channel?.type === "latest" ? "delete" : "write",
        topic,
        channel,
        whole,
      );
    const ofKey = holders.claim(splitAtDots(topic));
    if (grantedOn(ofKey?.value)) return true;
    // The grants on the topic's own channel count too, unless a more exact channel holds the key.
    const own = holders.claim(topic);
    if (own === undefined || own.value === ofKey?.value) return false;
    return (ofKey === undefined || compareExactness(splitAtDots(own.filter), ofKey.filter) < 0) &&
      grantedOn(own.value);
  }

  deniesKey(topic: string): boolean {
    return this.grants?.deniesKey(topic) ?? false;
  }

  deniesReading(topic: string): boolean {
    return this.grants?.deniesReading(topic) ?? false;
  }

  deniesPartOf(filter: string): boolean {
    return this.grants?.deniesPartOf(filter) ?? false;
  }

  deniesWriting(topic: string): boolean {
    return this.grants?.deniesWriting(topic) ?? false;
  }

  deniesReadingKey(topic: string): boolean {
    return this.grants?.deniesReadingKey(topic) ?? false;
  }

  maySubscribe(filter: string): boolean {
    return this.grantsFilter(filter, this.narrows);
  }

  grantsFilter(filter: string, narrows = false): boolean {
    const { grants } = this;
    if (filter.startsWith(QUEUE_FORM)) return this.mayConsume(queueNameIn(filter));
    const reply = SEEK_REPLY.exec(filter);
    if (reply !== null) return this.maySeek(reply[1]);
    if (narrows) return true;
    if (grants === undefined || grants.deniesPartOf(filter)) return false;
    // A filter that overlaps a queue never receives its jobs, so it needs no permission on the
    // queue.
    const readable = this.holders.holding(filter).every(({ filter: part, value: { name, type } }) =>
      type === "queue" || grants.covers("read", name, part)
    );
    if (!readable) return false;
    // Only a shared filter can lie inside a queue. It receives nothing, but it still needs some
    // permission on that queue.
    const inside = this.holders.claims.some(({ filter: claimed, value: channel }) =>
      covers(claimed, filter) &&
      (channel.type === "queue"
        ? grants.verbs(channel).length > 0
        : grants.covers("read", channel.name, filter))
    );
    return inside || grants.covers("read", undefined, filter);
  }

  mayRead(topic: string, channel: string | undefined): boolean {
    return this.grants !== undefined && this.grants.includes("read", topic, channel);
  }

  mayConsume(queue: string): boolean {
    return this.verbs(queue).includes("consume");
  }

  maySeek(channel: string): boolean {
    return this.verbs(channel).includes("seek");
  }

  verbs(channel: string): readonly Verb[] {
    const found = this.channels.get(channel);
    return found === undefined || this.grants === undefined ? [] : this.grants.verbs(found);
  }

  denies(feature: Feature): boolean {
    return this.grants !== undefined && this.grants.roles.some((role) => role.denies(feature));
  }

  get listed(): boolean {
    return this.grants !== undefined;
  }

  get mayDisconnect(): boolean {
    return this.grants !== undefined && this.grants.roles.some((role) => role.mayDisconnect);
  }

  get mayConnectAmqp(): boolean {
    return this.grants !== undefined && this.grants.roles.some((role) => role.mayConnectAmqp);
  }
}
