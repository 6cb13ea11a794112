import { covers, intersects, matches } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { matchesKey, splitAtDots, type WholeLevels } from "./key_patterns.ts";

/**
 * A set of ACL filters caches its match results only if it has at least this many filters. With
 * fewer filters, matching is as fast as a cache lookup.
 */
const FILTERS_WORTH_REMEMBERING = 4;
export const REMEMBERED_TOPICS = 1_024;

/**
 * A set with at most this many topic filters is searched one filter at a time. A larger set is
 * indexed in a tree.
 */
const SCANNED_FILTERS = 32;

/**
 * The set of topics on which ACL rules allow or deny one action, such as `read`. It is stored as a
 * list of topic filters.
 *
 * Rules that name a channel (a configured group of topics) are collected in a separate set for each
 * channel.
 */
export class Reach {
  /**
   * True if the ACL rules cover every topic of a channel, which is a configured group of topics.
   * This is the case if a rule names the channel without a topic filter.
   */
  whole = false;
  readonly #filters: string[] = [];
  #tree: SubscriptionTree<true> | undefined;
  /**
   * An index for matching the set's topic filters against AMQP routing keys. Each filter is indexed
   * by the words before its first wildcard. The index is built at its first use.
   */
  #byKey: SubscriptionTree<string> | undefined;
  readonly #remembered = new Map<string, boolean>();

  /** The number of topics for which the result of the permission check is cached. */
  get remembered(): number {
    return this.#remembered.size;
  }

  add(filter: string): void {
    this.#filters.push(filter);
    this.#byKey = undefined;
    if (this.#tree !== undefined) this.#tree.add(filter, "", true);
    else if (this.#filters.length > SCANNED_FILTERS) {
      this.#tree = new SubscriptionTree();
      for (const each of this.#filters) this.#tree.add(each, "", true);
    }
  }

  /**
   * Returns the filters of this set that might match `topic`, so that the caller need not test all
   * of them. The argument can be a topic or a topic filter.
   */
  #near(topic: string): readonly string[] {
    if (this.#tree === undefined) return this.#filters;
    const near: string[] = [];
    this.#tree.match(topic, (_, filter) => near.push(filter));
    return near;
  }

  /** Whether the set includes any topic that `filter` matches. */
  touches(filter: string): boolean {
    return this.whole || this.#filters.some((own) => intersects(own, filter));
  }

  includes(topic: string): boolean {
    if (this.whole) return true;
    if (this.#filters.length < FILTERS_WORTH_REMEMBERING) return this.#compare(topic);
    let found = this.#remembered.get(topic);
    if (found === undefined) {
      found = this.#compare(topic);
      if (this.#remembered.size >= REMEMBERED_TOPICS) this.#remembered.clear();
      this.#remembered.set(topic, found);
    }
    return found;
  }

  #compare(topic: string): boolean {
    for (const filter of this.#near(topic)) {
      if (matches(filter, topic)) return true;
    }
    return false;
  }

  /**
   * Whether any filter of this set matches `topic` when both are converted to AMQP routing keys,
   * where `/` and `.` are the same separator.
   */
  includesKey(topic: string, whole: WholeLevels): boolean {
    // The prefix `key/` avoids MQTT's rule that wildcards do not match a leading `$`. Routing keys
    // have no such rule.
    if (this.#byKey === undefined) {
      this.#byKey = new SubscriptionTree();
      for (const filter of this.#filters) {
        this.#byKey.add(`key/${splitAtDots(filter).replace(/\+.*/s, "#")}`, filter, filter);
      }
    }
    let found = false;
    this.#byKey.match(`key/${splitAtDots(topic)}`, (filter) => {
      found ||= matchesKey(filter, topic, whole);
    });
    return found;
  }

  /** Whether a single filter of this set matches every topic that `filter` matches. */
  covers(filter: string): boolean {
    return this.whole || this.#near(filter).some((granted) => covers(granted, filter));
  }
}
