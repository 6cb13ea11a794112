/**
 * The permission checks for one client. The ACL only restricts: invalid topics and filters are
 * refused before it is consulted.
 */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { compareExactness, covers } from "../../topics/filter.ts";
import type { TopicHolders } from "../../topics/holder.ts";
import type { PublishRates } from "../publish_rates.ts";
import { CHANNEL_VERBS, type Feature, type Verb } from "./document.ts";
import type { Grants, WithheldRule } from "./grants.ts";
import { splitAtDots, type WholeLevels } from "./key_patterns.ts";

const QUEUE_FORM = "$saguin/queue/";
const SEEK_REPLY = /^\$saguin\/consumer\/([^/]+)\/seek\/reply$/;

/**
 * The permissions of one client. A `channel` parameter is the name of the channel that holds the
 * topic, or undefined if none does.
 */
export interface ClientRules {
  /**
   * Whether the client may publish to `topic`. `empty` is true for an empty payload, which is a
   * deletion on a `latest` channel.
   */
  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean;
  /**
   * Whether the routing key of `topic`, which has dots within a level, is the client's to write. Grants and
   * denials are read as patterns of keys, and a grant's `+` also covers the `whole` levels.
   */
  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean;
  /** Whether a denial of writing matches the routing key of `topic`. */
  deniesKey(topic: string): boolean;
  deniesReading(topic: string): boolean;
  /** Whether a denial of reading matches the routing key of `topic`. */
  deniesReadingKey(topic: string): boolean;
  /**
   * Whether the client may subscribe to a valid filter: an ordinary one, the inner filter of a
   * shared subscription, `$saguin/queue/<queue>`, or a seek reply topic. The whole filter must be
   * granted, unless `narrows` is set.
   */
  maySubscribe(filter: string): boolean;
  /** True if every filter is accepted and delivers only the topics that the client may read. */
  readonly narrows: boolean;
  /** False if no entry of the ACL file matches the user. */
  readonly listed: boolean;
  /**
   * Whether the client may receive a message on `topic`, as a delivery, a current value or a point
   * read.
   */
  mayRead(topic: string, channel: string | undefined): boolean;
  /** Whether the client may receive and acknowledge the jobs of a `queue` channel. */
  mayConsume(queue: string): boolean;
  maySeek(channel: string): boolean;
  /**
   * Returns the verbs that the client has on any part of a channel, in the order of
   * `CHANNEL_VERBS`.
   */
  verbs(channel: string): readonly Verb[];
  denies(feature: Feature): boolean;
  /** True if the client may disconnect other clients. */
  readonly mayDisconnect: boolean;
  readonly mayConnectAmqp: boolean;
  readonly rates: PublishRates;
  /**
   * The rules that grant nothing because the client's user name or id cannot be inserted. They are
   * logged once.
   */
  readonly withheld: readonly WithheldRule[];
}

/** Every configured channel by name, derived dead-letter channels included. */
export type ChannelsByName = ReadonlyMap<string, ChannelConfiguration>;

/** The rules of every client where there is no ACL file. */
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

/** The rules of a client under an ACL file. `grants` is undefined if no entry matches the user. */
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

  deniesReadingKey(topic: string): boolean {
    return this.grants?.deniesReadingKey(topic) ?? false;
  }

  maySubscribe(filter: string): boolean {
    const { grants } = this;
    if (filter.startsWith(QUEUE_FORM)) return this.mayConsume(filter.slice(QUEUE_FORM.length));
    const reply = SEEK_REPLY.exec(filter);
    if (reply !== null) return this.maySeek(reply[1]);
    if (this.narrows) return true;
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
