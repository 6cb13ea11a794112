import { covers, intersects, matches } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { matchesKey, splitAtDots, type WholeLevels } from "./key_patterns.ts";

/**
 * Results are cached only from this number of filters on. With fewer, matching is as fast as a
 * cache lookup.
 */
const FILTERS_WORTH_REMEMBERING = 4;
export const REMEMBERED_TOPICS = 1_024;

/** Up to this many filters are scanned in a list. More are indexed in a tree. */
const SCANNED_FILTERS = 32;

/**
 * The set of topics that one verb applies to, either in one channel or among the broadcast topics.
 */
export class Reach {
  /** True if the set includes the whole channel. */
  whole = false;
  readonly #filters: string[] = [];
  #tree: SubscriptionTree<true> | undefined;
  /**
   * An index of the filters by the leading words of their routing keys. It is built at the first
   * lookup of a key.
   */
  #byKey: SubscriptionTree<string> | undefined;
  readonly #remembered = new Map<string, boolean>();

  /** The number of cached results. */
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
   * Returns the candidate filters that may match `topic`. The argument may also be a filter that
   * they should cover.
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

  /** Whether a filter, read as a pattern of routing keys, matches the key of `topic`. */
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

  /** Whether a single filter of the set covers all topics that `filter` matches. */
  covers(filter: string): boolean {
    return this.whole || this.#near(filter).some((granted) => covers(granted, filter));
  }
}
