import { covers, intersects, matches } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { matchesKey, splitAtDots, type WholeLevels } from "./key_patterns.ts";

/** With fewer filters than this, matching is as fast as a cache lookup. */
const FILTERS_WORTH_REMEMBERING = 4;
export const REMEMBERED_TOPICS = 1_024;

/** More filters than this are indexed in a tree. */
const SCANNED_FILTERS = 32;

/** The topics on which rules allow or deny one verb. Each channel has separate sets. */
export class PermittedTopics {
  /** True if a rule names the channel without a filter. */
  whole = false;
  readonly #filters: string[] = [];
  #tree: SubscriptionTree<true> | undefined;
  /** The filters, indexed by their words before the first wildcard. It is built at first use. */
  #byKey: SubscriptionTree<string> | undefined;
  readonly #remembered = new Map<string, boolean>();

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

  /** Returns the filters that might match `topic`, which can also be a filter. */
  #near(topic: string): readonly string[] {
    if (this.#tree === undefined) return this.#filters;
    const near: string[] = [];
    this.#tree.match(topic, (_, filter) => near.push(filter));
    return near;
  }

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

  /** `wanted` is a topic or a filter. */
  filterCovering(wanted: string): string | undefined {
    return this.#near(wanted).find((filter) => covers(filter, wanted));
  }

  #compare(topic: string): boolean {
    for (const filter of this.#near(topic)) {
      if (matches(filter, topic)) return true;
    }
    return false;
  }

  /** Like `includes`, but for AMQP routing keys, where `/` and `.` are the same separator. */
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
