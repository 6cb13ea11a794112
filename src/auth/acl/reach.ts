import { covers, intersects, matches } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { matchesKey, splitAtDots, type WholeLevels } from "./key_patterns.ts";

/** Fewer filters than these are compared anew each time: looking an answer up would not be faster. */
const FILTERS_WORTH_REMEMBERING = 4;
export const REMEMBERED_TOPICS = 1_024;

/** More filters than these are found through a tree. */
const SCANNED_FILTERS = 32;

/** Topics of one verb on one channel, or of one verb on broadcast. */
export class Reach {
  /** The whole channel. */
  whole = false;
  readonly #filters: string[] = [];
  #tree: SubscriptionTree<true> | undefined;
  /** The filters under the words that their keys begin with. It is built when a key is first asked about. */
  #byKey: SubscriptionTree<string> | undefined;
  readonly #remembered = new Map<string, boolean>();

  /** Answers kept. */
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

  /** The filters that may match a topic, or cover a filter that is read as one. */
  #near(topic: string): readonly string[] {
    if (this.#tree === undefined) return this.#filters;
    const near: string[] = [];
    this.#tree.match(topic, (_, filter) => near.push(filter));
    return near;
  }

  /** Whether it has any topic that `filter` matches. */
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
    // The leading level keeps the rule about `$` away, which keys do not have.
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

  /** Whether one grant reaches everything that `filter` matches. */
  covers(filter: string): boolean {
    return this.whole || this.#near(filter).some((granted) => covers(granted, filter));
  }
}
