/**
 * The permission checks for one client. They do not validate topics and filters, because the broker
 * refuses invalid ones before it consults the ACL.
 */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { compareExactness, covers } from "../../topics/filter.ts";
import type { TopicHolders } from "../../topics/holder.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { AskedRights } from "./asked_rights.ts";
import { CHANNEL_VERBS, type Feature, type Verb } from "./document.ts";
import type { Grants, WithheldRule } from "./grants.ts";
import { splitAtDots, type WholeLevels } from "./key_patterns.ts";
import { QUEUE_FORM, queueNameIn } from "../../topics/queue_filter.ts";

const SEEK_REPLY = /^\$saguin\/consumer\/([^/]+)\/seek\/reply$/;

/**
 * The permissions of one client. In these methods, the parameter `channel` names the configured
 * group of stored topics that a topic belongs to. It is undefined if the topic is in no such group.
 */
export interface ClientRules {
  /** Set if a back end decides this client's topics. It must be asked before a check. */
  readonly asked?: AskedRights;
  /**
   * Whether the client may publish to `topic`. `empty` is true for an empty payload. On a topic
   * that stores only its latest value, an empty payload deletes the value and needs the `delete`
   * permission.
   */
  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean;
  /**
   * Whether the client may publish with the AMQP routing key of `topic`. This check is needed
   * because different topics can share a key: `a.b/c` and `a/b/c` both become `a.b.c`.
   * @param empty true if the message has no payload. In a `latest` channel, such a message deletes
   *   the stored value and needs the `delete` permission.
   * @param whole decides how a topic level with dots, such as `a.b`, is matched. If it returns
   *   true, one `+` in an ACL rule can match all of `a.b`. Otherwise a `+` matches only `a` or only
   *   `b`.
   */
  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean;
  /**
   * Returns true if an ACL deny rule forbids publishing to `topic`, with `.` and `/` treated as the
   * same character. For example, a rule that denies `a/b` also denies `a.b`, because both topics
   * become the AMQP routing key `a.b`.
   */
  deniesKey(topic: string): boolean;
  deniesReading(topic: string): boolean;
  /** Whether a deny rule of the ACL file forbids reading any topic that `filter` matches. */
  deniesPartOf?(filter: string): boolean;
  /** Whether a deny rule of the ACL file forbids publishing to `topic`. */
  deniesWriting?(topic: string): boolean;
  /**
   * Whether an ACL deny rule forbids reading `topic` when it is converted to an AMQP routing key.
   * For example, a rule that denies `a/b` also denies `a.b`, because both have the key `a.b`.
   */
  deniesReadingKey(topic: string): boolean;
  /**
   * Whether the client may subscribe to `filter`. The client must be allowed to read every topic
   * that the filter matches, unless the ACL file sets `wide_filters: narrow`.
   *
   * Two special filters need another permission instead:
   *
   * - `$saguin/queue/NAME`, which receives the jobs of a job queue, needs `consume`.
   * - `$saguin/consumer/NAME/seek/reply` needs `seek`, the permission to move one's read position
   *   in stored messages.
   *
   * @param filter a valid topic filter, without any `$share` prefix
   * @param written the filter as the client wrote it, with that prefix
   */
  maySubscribe(filter: string, written?: string): boolean;
  /** Like `maySubscribe`, but as if the ACL file did not set `wide_filters: narrow`. */
  grantsFilter?(filter: string): boolean;
  /**
   * True if the broker accepts every subscription of this client, but delivers only the topics that
   * the client may read.
   */
  readonly narrows: boolean;
  /** True if the ACL file has an entry that matches the user, or if there is no ACL file. */
  readonly listed: boolean;
  /**
   * Whether the client may read messages on `topic`, either through a subscription or by requesting
   * the topic's latest stored message.
   */
  mayRead(topic: string, channel: string | undefined): boolean;
  /** Whether the client may receive and acknowledge jobs from the named job queue. */
  mayConsume(queue: string): boolean;
  maySeek(channel: string): boolean;
  /**
   * Returns the actions, such as `read` and `write`, that the client may perform on at least one
   * topic of the named channel. A channel is a configured set of stored topics. The actions are in
   * display order.
   */
  verbs(channel: string): readonly Verb[];
  denies(feature: Feature): boolean;
  /** True if the client may disconnect other clients. */
  readonly mayDisconnect: boolean;
  readonly mayConnectAmqp: boolean;
  readonly rates: PublishRates;
  /**
   * The ACL rules that are ignored for this client, because its user name or client id cannot
   * safely replace `%u` or `%c`. For example, a name that contains `#` is unsafe. These rules are
   * logged once.
   */
  readonly withheld: readonly WithheldRule[];
}

/**
 * The configuration of every channel (a set of topics whose messages the broker stores), by name.
 * It includes the dead-letter channels that the broker creates for job queues.
 */
export type ChannelsByName = ReadonlyMap<string, ChannelConfiguration>;

/** The permissions that every client has when no ACL file is configured. */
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

/**
 * The permissions of one client according to the ACL file. A user whom no entry of the file matches
 * has no permissions.
 */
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
