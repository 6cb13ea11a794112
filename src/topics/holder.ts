import { compareExactness, covers, intersects, levelEnd, levels } from "./filter.ts";
import { intersection } from "./intersection.ts";

/**
 * A topic filter with its braces expanded, and the value (such as a channel) that owns the topics
 * it matches.
 */
export interface FilterClaim<T> {
  readonly filter: string;
  readonly value: T;
}

/** The number of topics in each of the two generations of the lookup cache. */
const CACHED_TOPICS = 4096;
/** Longer topics are not cached, which limits the cache to about 4 MiB. */
const CACHED_TOPIC_LENGTH = 256;

/**
 * A marker on the search stack in place of an offset. It means that this node's `#` filter is the
 * next candidate.
 */
const TAKE_HASH = -1;

/** One level of the filter tree, with the claims that end at it and its child levels. */
class HolderNode<T> {
  literal: Map<string, HolderNode<T>> | undefined;
  plus: HolderNode<T> | undefined;
  here: FilterClaim<T> | undefined;
  hash: FilterClaim<T> | undefined;
}

/**
 * Finds the channel that owns a topic. A topic belongs to the most specific filter that matches it,
 * and is a broadcast if none matches. The table is built once, and the order of the filters does
 * not matter.
 */
export class TopicHolders<T> {
  /** All claims, sorted with the most specific filter first. */
  readonly claims: readonly FilterClaim<T>[];
  readonly #root = new HolderNode<T>();
  readonly #branches: HolderNode<T>[] = [];
  readonly #offsets: number[] = [];
  #recent = new Map<string, FilterClaim<T> | null>();
  #older = new Map<string, FilterClaim<T> | null>();

  /**
   * @param pairs valid filters without braces, each with its value; a value may have several
   *   filters
   * @throws Error if a filter appears twice, which validation of the configuration has already
   *   excluded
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
   * Returns the value that owns `topic`, or undefined if the topic is a broadcast. `topic` must be
   * a valid Topic Name.
   */
  holder(topic: string): T | undefined {
    return this.claim(topic)?.value;
  }

  /** Returns the most specific claim that matches `topic`, or undefined if none does. */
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
   * Searches depth first, most specific branch first, so the first match is the owner. It uses a
   * stack and not recursion. No node is visited twice, so the size of the tree limits the work.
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
   * Returns each value that has a filter overlapping `filter`, most specific first and without
   * duplicates. It scans all claims, so use it for a SUBSCRIBE and not for each message.
   */
  touched(filter: string): T[] {
    const values = new Set<T>();
    for (const claim of this.claims) {
      if (intersects(claim.filter, filter)) values.add(claim.value);
    }
    return [...values];
  }

  /**
   * Returns the claims that own at least one topic matching `filter`, each narrowed to its overlap
   * with `filter`. A claim is omitted if more specific claims own that whole overlap.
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
   * Returns the most specific claim whose filter matches every topic that `filter` matches. If its
   * value is a queue, a subscription to `filter` is refused. If it is another channel, that channel
   * or a more specific one owns all the topics.
   */
  inside(filter: string): FilterClaim<T> | undefined {
    return this.claims.find((claim) => covers(claim.filter, filter));
  }
}

/**
 * Returns true if `filters` together match every topic that `part` matches. For example, `a` and
 * `a/+/#` together cover `a/#`.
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
