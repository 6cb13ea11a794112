import { memory } from "../../platform/memory/account.ts";
import type { StoredSubscription } from "../../storage/contract.ts";
import type { QoS } from "../../storage/record.ts";
import { matches } from "../../topics/filter.ts";
import { inPartitions } from "../../topics/partition.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { SessionAccess } from "./access.ts";
import { PackedSubscriptions, type SubscriptionList } from "./packed_subscriptions.ts";

/** The session gets one copy of a message, however many subscriptions match. */
export interface SubscriptionGrant {
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  readonly identifiers: readonly number[];
  /** The delivery must name its channel, because a matching subscription covers several. */
  readonly several: boolean;
}

/** The two grants differ only if a subscription has No Local set. */
export interface TopicGrants {
  /** Undefined if no subscription matches. */
  readonly others: SubscriptionGrant | undefined;
  /** For the client's own messages, from its subscriptions that do not set No Local. */
  readonly own: SubscriptionGrant | undefined;
}

/** A subscription matches, and only a missing `channel` rule keeps the topic from it. */
const FOR_LACK_OF_A_RULE: TopicGrants = { others: undefined, own: undefined };

/** Deliveries without identifiers share this array, so that `===` can compare their lists. */
const NO_IDENTIFIERS: readonly number[] = [];

const NO_SUBSCRIPTIONS: SubscriptionList = new Map();

const CACHED_TOPICS = 1_024;
/** Replaces `CACHED_TOPICS` while memory is low. */
const CACHED_WHILE_SHORT = 16;

const SCANNED_FILTERS = 32;

/** Holds one session's subscriptions, and computes their combined options for a topic. */
export class SessionFilters {
  partitioned = 0;
  /** The number of partitions received, summed over all partitioned subscriptions. */
  slices = 0;
  /**
   * Increases with every change of subscriptions or permissions. Callers compare it before and
   * after a storage read, to see whether the result is out of date.
   */
  version = 0;
  /**
   * The map is created on first use, because many sessions only publish. While the client is
   * offline, the map may be replaced by a smaller form.
   */
  #subscriptions: Map<string, StoredSubscription> | PackedSubscriptions | undefined;
  #several: Set<string> | undefined;
  #grants: Map<string, TopicGrants> | undefined;
  /**
   * The tree is built only when there are too many filters to compare one by one.
   *
   * Filters of shared and queue subscriptions are indexed too. They keep their `$` prefix, so no
   * message's topic matches them.
   */
  #tree: SubscriptionTree<string, string> | undefined;

  constructor(private readonly session: { readonly access: SessionAccess | undefined }) {}

  get subscriptions(): SubscriptionList {
    return this.#subscriptions ?? NO_SUBSCRIPTIONS;
  }

  /**
   * Does nothing if the session has many filters, because the compact form has no index for
   * matching topics.
   */
  pack(): void {
    if (this.#subscriptions instanceof Map && this.#subscriptions.size > 0 && !this.#tree) {
      this.#subscriptions = new PackedSubscriptions(this.#subscriptions);
    }
  }

  unpack(): void {
    if (this.#subscriptions !== undefined) this.#asMap();
  }

  #asMap(): Map<string, StoredSubscription> {
    if (this.#subscriptions instanceof Map) return this.#subscriptions;
    return this.#subscriptions = new Map(
      this.subscriptions.values().map((each) => [each.filter, each]),
    );
  }

  /** `several` is true if its topic filter matches topics of more than one channel. */
  add(subscription: StoredSubscription, several: boolean): void {
    const { filter } = subscription;
    this.#forgetSlice(filter);
    if (subscription.partitions !== undefined) {
      this.partitioned++;
      this.slices += subscription.partitions.indices.length;
    }
    this.#asMap().set(filter, subscription);
    if (several) (this.#several ??= new Set()).add(filter);
    this.#tree?.add(filter, filter, filter);
    if (this.#tree === undefined && this.subscriptions.size > SCANNED_FILTERS) this.#buildTree();
    this.changed();
  }

  #buildTree(): void {
    this.#tree = new SubscriptionTree();
    for (const filter of this.subscriptions.keys()) this.#tree.add(filter, filter, filter);
  }

  /** Returns false if the session did not have it. */
  remove(filter: string): boolean {
    this.#forgetSlice(filter);
    if (!this.#asMap().delete(filter)) return false;
    this.#several?.delete(filter);
    this.#tree?.remove(filter, filter);
    this.changed();
    return true;
  }

  #forgetSlice(filter: string): void {
    const partitions = this.subscriptions.get(filter)?.partitions;
    if (partitions === undefined) return;
    this.partitioned--;
    this.slices -= partitions.indices.length;
  }

  changed(): void {
    this.version++;
    this.#grants?.clear();
  }

  forget(): void {
    this.#grants = undefined;
  }

  /**
   * The result is cached unless the client is `offline`, because there may be very many offline
   * sessions.
   */
  grants(topic: string, offline: boolean): TopicGrants {
    const grants = offline ? this.#computeGrants(topic) : this.#cachedGrants(topic);
    if (grants === FOR_LACK_OF_A_RULE) this.session.access!.refusedRead(topic);
    return grants;
  }

  #cachedGrants(topic: string): TopicGrants {
    const known = this.#grants ??= new Map();
    let grants = known.get(topic);
    if (grants === undefined) {
      if (known.size >= (memory.short ? CACHED_WHILE_SHORT : CACHED_TOPICS)) known.clear();
      known.set(topic, grants = this.#computeGrants(topic));
    }
    return grants;
  }

  #computeGrants(topic: string): TopicGrants {
    const isAway = this.#narrowedAway(topic);
    if (isAway && this.session.access!.lacksChannelRule(topic) && this.matching(topic).length > 0) {
      return FOR_LACK_OF_A_RULE;
    }
    const matching = isAway ? [] : this.matching(topic);
    const others = this.combine(matching, false);
    const alike = matching.every(({ noLocal }) => !noLocal);
    return { others, own: alike ? others : this.combine(matching, true) };
  }

  /** The ACL may allow a broad filter, such as `#`, but grant access to only some of its topics. */
  #narrowedAway(topic: string): boolean {
    const { access } = this.session;
    return access?.rules.narrows === true && !access.mayReceive(topic);
  }

  matching(topic: string): StoredSubscription[] {
    const matching: StoredSubscription[] = [];
    const take = (subscription: StoredSubscription) => {
      if (inPartitions(subscription.partitions, topic)) matching.push(subscription);
    };
    if (this.#tree !== undefined) {
      this.#tree.match(topic, (filter) => take(this.subscriptions.get(filter)!));
    } else if (this.#subscriptions instanceof PackedSubscriptions) {
      this.#subscriptions.match(topic, take);
    } else {
      for (const subscription of this.subscriptions.values()) {
        if (matches(subscription.filter, topic)) take(subscription);
      }
    }
    return matching;
  }

  combine(matching: readonly StoredSubscription[], own: boolean): SubscriptionGrant | undefined {
    let qos: QoS | undefined;
    let retainAsPublished = false;
    let several = false;
    const identifiers: number[] = [];
    for (const subscription of matching) {
      if (own && subscription.noLocal) continue;
      if (qos === undefined || subscription.qos > qos) qos = subscription.qos;
      if (subscription.retainAsPublished) retainAsPublished = true;
      if (subscription.identifier !== undefined) identifiers.push(subscription.identifier);
      if (this.#several?.has(subscription.filter)) several = true;
    }
    if (qos === 2 && this.session.access?.rules.denies("qos2")) qos = 1;
    if (qos === undefined) return undefined;
    return {
      qos,
      retainAsPublished,
      identifiers: identifiers.length === 0 ? NO_IDENTIFIERS : identifiers,
      several,
    };
  }
}
