import { compareExactness, covers, intersects, levelEnd, levels } from "./filter.ts";
import { intersection } from "./intersection.ts";

/** `filter` has its `{a,b}` alternatives already expanded. */
interface FilterClaim<T> {
  readonly filter: string;
  readonly value: T;
}

/** The number of topics in each of the cache's two generations. */
const CACHED_TOPICS = 4096;
/** Longer topics are not cached, which keeps the cache below about 4 MiB. */
const CACHED_TOPIC_LENGTH = 256;

/**
 * A stack entry that tells the search to take the node's `#` filter. Other entries are positions in
 * the topic.
 */
const TAKE_HASH = -1;

class HolderNode<T> {
  literal: Map<string, HolderNode<T>> | undefined;
  plus: HolderNode<T> | undefined;
  here: FilterClaim<T> | undefined;
  hash: FilterClaim<T> | undefined;
}

/**
 * Finds the owner of a topic, such as its channel. The most specific matching filter wins, whatever
 * the order of the filters.
 */
export class TopicHolders<T> {
  /** Sorted with the most specific filter first. */
  readonly claims: readonly FilterClaim<T>[];
  readonly #root = new HolderNode<T>();
  readonly #branches: HolderNode<T>[] = [];
  readonly #offsets: number[] = [];
  #recent = new Map<string, FilterClaim<T> | null>();
  #older = new Map<string, FilterClaim<T> | null>();

  /**
   * The filters must be valid and have no `{a,b}` alternatives. An owner may have several. Throws
   * if a filter appears twice, which a validated configuration never contains.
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

  /** Returns undefined if no filter matches. `topic` must be a valid Topic Name. */
  holder(topic: string): T | undefined {
    return this.claim(topic)?.value;
  }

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

  /** Searches depth first, most specific branch first, and visits no node twice. */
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
   * Returns each owner whose filter intersects `filter`, the most specific first. It checks every
   * configured filter, so call it for a SUBSCRIBE and not for each message.
   */
  touched(filter: string): T[] {
    const values = new Set<T>();
    for (const claim of this.claims) {
      if (intersects(claim.filter, filter)) values.add(claim.value);
    }
    return [...values];
  }

  /**
   * Returns the owners that hold topics of `filter`, each with the intersection: `+/temp` and a
   * channel for `home/#` give `home/temp`. An owner is left out if more specific filters take all
   * of those topics.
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

  /** Finds the most specific configured filter that covers all of `filter`. */
  inside(filter: string): FilterClaim<T> | undefined {
    return this.claims.find((claim) => covers(claim.filter, filter));
  }
}

/** Filters can cover `part` together: `a` and `a/+/#` match all topics of `a/#`. */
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

/** Makes each of these channels the owner of its filters. */
export function holdersOf<T extends { readonly filters: readonly string[] }>(
  channels: readonly T[],
): TopicHolders<T> {
  return new TopicHolders(
    channels.flatMap((channel) => channel.filters.map((filter) => [filter, channel] as const)),
  );
}
