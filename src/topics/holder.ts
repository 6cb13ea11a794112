import { compareExactness, covers, intersects, levelEnd, levels } from "./filter.ts";
import { intersection } from "./intersection.ts";

/**
 * A topic filter, and the owner (such as a channel) of the topics that it matches. Any `{a,b}`
 * alternatives in the filter are already expanded.
 */
export interface FilterClaim<T> {
  readonly filter: string;
  readonly value: T;
}

/**
 * The number of topics in one generation of the cache that maps topics to their channels. The cache
 * keeps two generations. When the newer one is full, the older one is discarded and a new one
 * begins.
 */
const CACHED_TOPICS = 4096;
/**
 * The maximum length of a topic in the cache that maps topics to their channels. Longer topics are
 * not cached, which keeps the cache below about 4 MiB.
 */
const CACHED_TOPIC_LENGTH = 256;

/**
 * A special stack entry in the search of the topic filter tree. It tells the search to use the
 * node's `#` filter, because no more specific filter matched. Normal entries are positions in the
 * topic, so they are never negative.
 */
const TAKE_HASH = -1;

/**
 * A node of the tree of topic filters, for one topic level. It holds its child nodes and the
 * filters that end at this level.
 */
class HolderNode<T> {
  literal: Map<string, HolderNode<T>> | undefined;
  plus: HolderNode<T> | undefined;
  here: FilterClaim<T> | undefined;
  hash: FilterClaim<T> | undefined;
}

/**
 * Finds the channel (a configured store of messages) that a topic belongs to. Each channel has
 * topic filters, and the most specific matching filter wins, whatever the order of the filters. A
 * topic that matches no filter belongs to no channel.
 */
export class TopicHolders<T> {
  /**
   * All topic filters with their owners (such as channels), sorted with the most specific filter
   * first.
   */
  readonly claims: readonly FilterClaim<T>[];
  readonly #root = new HolderNode<T>();
  readonly #branches: HolderNode<T>[] = [];
  readonly #offsets: number[] = [];
  #recent = new Map<string, FilterClaim<T> | null>();
  #older = new Map<string, FilterClaim<T> | null>();

  /**
   * Builds a lookup table that finds the owner of a topic, such as the channel that stores the
   * topic's messages.
   * @param pairs each pair is a topic filter and the owner of the topics that it matches. The
   *   filters must be valid and have no `{a,b}` alternatives. An owner may have several filters.
   * @throws Error if a filter appears twice, which a validated configuration never contains
   */
  constructor(pairs: Iterable<readonly [filter: string, value: T]>) {
    const claims: FilterClaim<T>[] = [];
    for (const [filter, value] of pairs) {
      const claim = { filter, value };
      this.#plant(claim);
      claims.push(claim);
    }
    this.claims = claims.sort((a, b) => compareExactness(a.filter, b.filter));
  }

  #plant(claim: FilterClaim<T>): void {
    const filter = claim.filter;
    let branch = this.#root;
    for (let at = 0; at <= filter.length;) {
      const end = levelEnd(filter, at);
      const level = filter.slice(at, end);
      if (level === "#") {
        if (branch.hash !== undefined) throw new Error(`${filter} is claimed twice`);
        branch.hash = claim;
        return;
      }
      if (level === "+") {
        branch = branch.plus ??= new HolderNode();
      } else {
        const children = branch.literal ??= new Map<string, HolderNode<T>>();
        let child = children.get(level);
        if (child === undefined) children.set(level, child = new HolderNode());
        branch = child;
      }
      at = end + 1;
    }
    if (branch.here !== undefined) throw new Error(`${filter} is claimed twice`);
    branch.here = claim;
  }

  /**
   * Returns the owner (such as a channel) of `topic`, or undefined if no filter matches. `topic`
   * must be a valid Topic Name.
   */
  holder(topic: string): T | undefined {
    return this.claim(topic)?.value;
  }

  /**
   * Returns the most specific filter that matches `topic`, together with its owner (such as a
   * channel). Returns undefined if no filter matches.
   */
  claim(topic: string): FilterClaim<T> | undefined {
    let found = this.#recent.get(topic);
    if (found !== undefined) return found ?? undefined;
    found = this.#older.get(topic);
    if (found === undefined) found = this.#find(topic) ?? null;
    if (topic.length <= CACHED_TOPIC_LENGTH) {
      if (this.#recent.size >= CACHED_TOPICS) {
        this.#older = this.#recent;
        this.#recent = new Map();
      }
      this.#recent.set(topic, found);
    }
    return found ?? undefined;
  }

  /**
   * Finds the most specific filter that matches `topic`, by a depth-first search that tries the
   * most specific branch first. The search uses a stack instead of recursion, and visits no node
   * twice.
   */
  #find(topic: string): FilterClaim<T> | undefined {
    const branches = this.#branches;
    const offsets = this.#offsets;
    const reserved = topic.startsWith("$");
    branches[0] = this.#root;
    offsets[0] = 0;
    for (let depth = 1; depth > 0;) {
      const branch = branches[--depth];
      const at = offsets[depth];
      if (at === TAKE_HASH) return branch.hash;
      if (at > topic.length) {
        const claim = branch.here ?? branch.hash;
        if (claim !== undefined) return claim;
        continue;
      }
      const end = levelEnd(topic, at);
      if (at > 0 || !reserved) {
        if (branch.hash !== undefined) {
          branches[depth] = branch;
          offsets[depth++] = TAKE_HASH;
        }
        if (branch.plus !== undefined) {
          branches[depth] = branch.plus;
          offsets[depth++] = end + 1;
        }
      }
      const child = branch.literal?.get(topic.slice(at, end));
      if (child !== undefined) {
        branches[depth] = child;
        offsets[depth++] = end + 1;
      }
    }
    return undefined;
  }

  /**
   * Returns each owner (such as a channel) whose filter has a topic in common with `filter`. Each
   * owner appears once, and the owner with the most specific filter comes first.
   *
   * This method checks every configured filter. Call it for a SUBSCRIBE, not for each message.
   */
  touched(filter: string): T[] {
    const values = new Set<T>();
    for (const claim of this.claims) {
      if (intersects(claim.filter, filter)) values.add(claim.value);
    }
    return [...values];
  }

  /**
   * Finds the channels, or other owners, that hold topics matching `filter`. Each owner is returned
   * with a filter for the topics that match both its own filter and `filter`. For example, with the
   * filter `+/temp`, a channel for `home/#` is returned with `home/temp`.
   *
   * If the filters of several owners match a topic, only the owner with the most specific filter
   * holds that topic.
   */
  holding(filter: string): FilterClaim<T>[] {
    const held: FilterClaim<T>[] = [];
    const taken: string[] = [];
    for (const { filter: claimed, value } of this.claims) {
      const part = intersection(claimed, filter);
      if (part === undefined || coverTogether(taken, part)) continue;
      held.push({ filter: part, value });
      taken.push(claimed);
    }
    return held;
  }

  /**
   * Finds the most specific configured filter that fully contains `filter`. For example, `jobs/#`
   * contains `jobs/a/+`. Returns that filter with its owner, such as a channel. The broker uses
   * this to refuse a subscription that matches only a queue's topics.
   */
  inside(filter: string): FilterClaim<T> | undefined {
    return this.claims.find((claim) => covers(claim.filter, filter));
  }
}

/**
 * Returns true if `filters` together match every topic that the filter `part` matches. For example,
 * `a` and `a/+/#` together match all topics of `a/#`.
 */
function coverTogether(filters: readonly string[], part: string): boolean {
  const deepest = filters.reduce((most, filter) => Math.max(most, levels(filter)), 0);
  const covered = (inner: string) => filters.some((filter) => covers(filter, inner));
  while (!covered(part)) {
    if (!part.endsWith("#") || levels(part) > deepest) return false;
    const parent = part.slice(0, -2);
    if (parent !== "" && !covered(parent)) return false;
    part = `${part.slice(0, -1)}+/#`;
  }
  return true;
}
