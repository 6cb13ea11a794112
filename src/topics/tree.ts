import { levelEnd } from "./filter.ts";
import {
  EMPTY_LEAF,
  isFull,
  type Leaf,
  matchLeaf,
  placeIn,
  subscriptionsIn,
  valueAt,
  withoutSubscription,
  withSubscription,
} from "./leaf.ts";

/**
 * When the tree has this many subscriptions, it stores new ones in compact arrays (see `leaf.ts`)
 * to save memory. A smaller tree uses only ordinary nodes, which are a little faster to match.
 */
const LEAVES_FROM = 1_024;
/**
 * The subscription tree saves memory by storing a small subtree as a flat array (see `leaf.ts`),
 * but only in this many top levels.
 *
 * A full array is split by moving its subscriptions one level down. If their filters share many
 * levels, the split repeats at each of those levels. The depth limit keeps that work small.
 */
const LEAF_LEVELS = 16;

/**
 * While a topic filter has at most this many subscribers, a subscriber is found by linear search.
 * With more subscribers, a Map is used.
 */
const SCANNED_KEYS = 16;
/**
 * The maximum length of a temporary array that is kept for reuse by the next topic match. A longer
 * array is discarded to free its memory.
 */
const KEPT_SCRATCH = 4096;
/**
 * The minimum length at which V8 stores a substring as a pointer into the original string. Such a
 * substring keeps the whole original in memory. Shorter substrings are copied.
 */
const VIEW_LENGTH = 13;

/** The subscriptions of one filter, as parallel arrays: `values[i]` belongs to `keys[i]`. */
class Subscribers<V, K> {
  keys: K[] = [];
  values: V[] = [];
  /** The index of each key in `keys`. The map is created only when there are many keys. */
  places: Map<K, number> | undefined;

  constructor(readonly filter: string) {}

  place(key: K): number {
    return this.places === undefined ? this.keys.indexOf(key) : this.places.get(key) ?? -1;
  }

  push(key: K, value: V): void {
    this.places?.set(key, this.keys.length);
    if (this.keys.length === 0) {
      // A push to an empty array would reserve room for 17 items, and most filters have one.
      this.keys = [key];
      this.values = [value];
      return;
    }
    this.keys.push(key);
    this.values.push(value);
    if (this.places === undefined && this.keys.length > SCANNED_KEYS) {
      this.places = new Map(this.keys.map((each, i) => [each, i]));
    }
  }

  /** Removes the subscription at index `place` and moves the last one into that index. */
  take(place: number): void {
    const gone = this.keys[place];
    const lastKey = this.keys.pop()!;
    const lastValue = this.values.pop()!;
    if (place < this.keys.length) {
      this.keys[place] = lastKey;
      this.values[place] = lastValue;
      this.places?.set(lastKey, place);
    }
    this.places?.delete(gone);
  }
}

/**
 * A node of the subscription tree, for one topic level. Most nodes have only one child that is not
 * a wildcard, so a Map of children is created only for a second one.
 */
class TreeNode<V, K> {
  only: TreeNode<V, K> | undefined;
  many: Map<string, TreeNode<V, K>> | undefined;
  plus: TreeNode<V, K> | undefined;
  here: Subscribers<V, K> | undefined;
  hash: Subscribers<V, K> | undefined;
  /**
   * Small branches below this node, each stored as a flat list of subscriptions (a leaf) instead of
   * as nodes. The key is the next topic level. For example, in the node `a`, the key `b` holds the
   * subscriptions to `a/b` and `a/b/c`. A level has either a leaf or a child node, never both.
   */
  leaves: Map<string, Leaf> | undefined;
  /**
   * The prefix of all filters below this node, such as `a/b/`. It is needed only for the
   * subscription lists in the field `leaves`, and is empty until the first such list is added.
   */
  path = "";
  /**
   * The length of this node's topic prefix, including the final slash. For the node `a/b`, the
   * prefix is `a/b/` and the length is 4. In a filter with this prefix, the next topic level begins
   * at this index.
   */
  readonly childrenAt: number;

  constructor(readonly parent: TreeNode<V, K> | undefined, readonly level: string) {
    this.childrenAt = parent === undefined ? 0 : parent.childrenAt + level.length + 1;
  }

  /**
   * Stores `leaf`, a short list of subscriptions, below this node. `filter` decides where: for the
   * node `a` and the filter `a/b/c`, the list is stored under the key `b`. If `leaf` is empty, that
   * key is deleted.
   */
  setLeaf(filter: string, leaf: Leaf): void {
    const level = this.levelOf(filter);
    if (leaf.length > 0) {
      this.path ||= own(filter.slice(0, this.childrenAt));
      (this.leaves ??= new Map()).set(own(level), leaf);
    } else if (this.leaves?.delete(level) && this.leaves.size === 0) this.leaves = undefined;
  }

  /**
   * Returns the end of `filter`, without this node's topic levels and without the next level. For
   * the node `a` and the filter `a/b/c`, it removes `a/b` and returns `/c`.
   */
  suffixOf(filter: string): string {
    return filter.slice(levelEnd(filter, this.childrenAt));
  }

  /**
   * Looks up the short list of subscriptions (the leaf) in which `filter` belongs. For the node `a`
   * and the filter `a/b/c`, this is the list under the key `b`. Returns an empty list if there is
   * none. `filter` must begin with this node's topic levels.
   */
  leafOf(filter: string): Leaf {
    if (this.leaves === undefined || this.childrenAt > filter.length) return EMPTY_LEAF;
    return this.leaves.get(this.levelOf(filter)) ?? EMPTY_LEAF;
  }

  /**
   * Returns the next topic level of `filter` below this node. For the node `a` and the filter
   * `a/b/c`, this is `b`.
   */
  levelOf(filter: string): string {
    return filter.slice(this.childrenAt, levelEnd(filter, this.childrenAt));
  }

  /**
   * Returns the subscribers of `filter`, if this node stores that filter. For example, the node
   * `a/b` stores the filters `a/b` and `a/b/#`. Returns undefined for a longer filter.
   */
  subscribersOf(filter: string): Subscribers<V, K> | undefined {
    if (this.childrenAt > filter.length) return this.here;
    return filter[this.childrenAt] === "#" ? this.hash : undefined;
  }

  literal(level: string): TreeNode<V, K> | undefined {
    if (this.only !== undefined) return this.only.level === level ? this.only : undefined;
    return this.many?.get(level);
  }

  attach(child: TreeNode<V, K>): void {
    if (child.level === "+") {
      this.plus = child;
    } else if (this.many !== undefined) {
      this.many.set(child.level, child);
    } else if (this.only === undefined) {
      this.only = child;
    } else {
      this.many = new Map([[this.only.level, this.only], [child.level, child]]);
      this.only = undefined;
    }
  }

  detach(child: TreeNode<V, K>): void {
    if (this.plus === child) {
      this.plus = undefined;
    } else if (this.only === child) {
      this.only = undefined;
    } else if (this.many !== undefined) {
      this.many.delete(child.level);
      if (this.many.size === 1) {
        for (const left of this.many.values()) this.only = left;
        this.many = undefined;
      }
    }
  }

  get bare(): boolean {
    return this.here === undefined && this.hash === undefined && this.plus === undefined &&
      this.only === undefined && this.many === undefined && this.leaves === undefined;
  }
}

/**
 * One result of a search in the subscription tree, to be checked by `matchLeaf`:
 * - `leaf`: a list of subscriptions that may match the topic.
 * - `prefix`: the topic levels with which all their filters begin.
 * - `end`: the index in the topic at which those levels end.
 */
type ReachedLeaf = readonly [leaf: Leaf, prefix: string, end: number];

/**
 * A tree for finding the subscriptions that match a topic. Each subscription has a filter, a key
 * such as a client id, and a value. The filter and key identify the subscription. Filters must be
 * valid. The caller decides which matches get a delivery, and how to handle a client with several
 * matches.
 */
export class SubscriptionTree<V, K = string> {
  readonly #root = new TreeNode<V, K>(undefined, "");
  readonly #none = new Subscribers<V, K>("");
  #size = 0;
  #nodes = 0;
  #walks = 0;
  #now: TreeNode<V, K>[] = [];
  #next: TreeNode<V, K>[] = [];
  #hits: Subscribers<V, K>[] | undefined;
  /**
   * The lists of subscriptions (leaves) that may match the topic of the latest search. Undefined if
   * the search found no such list. `#collect` sets this field.
   */
  #reached: ReachedLeaf[] | undefined;

  constructor(private readonly leavesFrom = LEAVES_FROM) {}

  /** The number of subscriptions in the tree. */
  get size(): number {
    return this.#size;
  }

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  /**
   * The number of nodes without the root, as a measure of memory use. It is 0 for an empty tree.
   */
  get nodes(): number {
    return this.#nodes;
  }

  /** Adds or updates a subscription, and returns its previous value if it had one. */
  add(filter: string, key: K, value: V): V | undefined {
    let node = this.#root;
    let subscribers: Subscribers<V, K> | undefined;
    for (let at = 0, depth = 0; at <= filter.length; depth++) {
      const end = levelEnd(filter, at);
      const level = filter.slice(at, end);
      if (level === "#") {
        subscribers = node.hash ??= new Subscribers(filter);
        break;
      }
      let child = level === "+" ? node.plus : node.literal(level);
      if (child === undefined) {
        const leaf = node.leafOf(filter);
        const suffix = filter.slice(end);
        const place = placeIn(leaf, suffix, key);
        const fitsLeaf = leaf.length > 0
          ? place >= 0 || !isFull(leaf)
          : this.#size >= this.leavesFrom && level !== "+" && depth < LEAF_LEVELS;
        if (fitsLeaf) {
          node.setLeaf(filter, withSubscription(leaf, place, suffix, key, value));
          if (place < 0) this.#size++;
          return valueAt(leaf, place);
        }
        child = new TreeNode(node, own(level));
        node.attach(child);
        this.#nodes++;
        node.setLeaf(filter, EMPTY_LEAF);
        for (const [movedSuffix, movedKey, movedValue] of subscriptionsIn<V, K>(leaf)) {
          this.#size--;
          this.add(filter.slice(0, end) + movedSuffix, movedKey, movedValue);
        }
      }
      node = child;
      at = end + 1;
    }
    subscribers ??= node.here ??= new Subscribers(filter);
    const place = subscribers.place(key);
    if (place < 0) {
      subscribers.push(key, value);
      this.#size++;
      return undefined;
    }
    const old = subscribers.values[place];
    subscribers.values[place] = value;
    return old;
  }

  /** Removes a subscription and returns its value, or undefined if it did not exist. */
  remove(filter: string, key: K): V | undefined {
    const node = this.#descend(filter);
    const subscribers = node.subscribersOf(filter);
    if (subscribers === undefined) return this.#removeFromLeaf(node, filter, key);
    const place = subscribers.place(key);
    if (place < 0) return undefined;
    const old = subscribers.values[place];
    if (this.#walks > 0) subscribers.values = subscribers.values.slice();
    subscribers.take(place);
    this.#size--;
    if (subscribers.keys.length > 0) return old;
    if (subscribers === node.hash) node.hash = undefined;
    else node.here = undefined;
    this.#prune(node);
    return old;
  }

  #removeFromLeaf(node: TreeNode<V, K>, filter: string, key: K): V | undefined {
    const leaf = node.leafOf(filter);
    const place = placeIn(leaf, node.suffixOf(filter), key);
    if (place < 0) return undefined;
    node.setLeaf(filter, withoutSubscription(leaf, place));
    this.#size--;
    this.#prune(node);
    return valueAt(leaf, place);
  }

  /** Removes `node` if it is empty, and then each ancestor that has become empty as a result. */
  #prune(node: TreeNode<V, K>): void {
    for (let gone = node; gone.bare && gone.parent !== undefined; gone = gone.parent) {
      gone.parent.detach(gone);
      this.#nodes--;
    }
  }

  /** Returns the value of a subscription, or undefined if it does not exist. */
  get(filter: string, key: K): V | undefined {
    const node = this.#descend(filter);
    const subscribers = node.subscribersOf(filter);
    if (subscribers !== undefined) return subscribers.values[subscribers.place(key)];
    const leaf = node.leafOf(filter);
    return valueAt(leaf, placeIn(leaf, node.suffixOf(filter), key));
  }

  /** Returns a new array with the values of all subscriptions that have exactly this filter. */
  at(filter: string): V[] {
    const node = this.#descend(filter);
    return node.subscribersOf(filter)?.values.slice() ??
      subscriptionsIn<V, K>(node.leafOf(filter)).filter(([each]) => each === node.suffixOf(filter))
        .map(([, , value]) => value).toArray();
  }

  /**
   * Follows the levels of `filter` down the tree, and returns the last node that exists. A final
   * `#` has no node of its own, so the search for `a/b/#` ends at `a/b` or earlier.
   */
  #descend(filter: string): TreeNode<V, K> {
    let node = this.#root;
    while (node.childrenAt <= filter.length) {
      const level = node.levelOf(filter);
      const child = level === "+" ? node.plus : node.literal(level);
      if (child === undefined) break;
      node = child;
    }
    return node;
  }

  /**
   * Calls `visit` once for each subscription whose filter matches `topic`, in no particular order.
   * Nothing is allocated per subscription.
   *
   * `visit` may add or remove subscriptions. Those subscriptions may or may not be visited. All
   * others are visited as usual.
   */
  match(topic: string, visit: (value: V, filter: string) => void): void {
    // `visit` may call `match` again, so take the scratch array for the duration of this call.
    const hits = this.#hits ?? [];
    this.#hits = undefined;
    const count = this.#collect(topic, hits);
    const reached = this.#reached;
    this.#reached = undefined;
    this.#walks++;
    try {
      for (let i = 0; i < count; i++) {
        const { filter, values } = hits[i];
        const end = values.length;
        for (let j = 0; j < end; j++) visit(values[j], filter);
      }
      if (reached === undefined) return;
      for (const [leaf, prefix, end] of reached) {
        matchLeaf(leaf, prefix, topic, end, visit);
      }
    } finally {
      this.#walks--;
      if (hits.length <= KEPT_SCRATCH) {
        hits.fill(this.#none, 0, count);
        this.#hits = hits;
      }
    }
  }

  /**
   * Fills `hits` with the subscriber lists of all filters that match `topic`, and returns the
   * number of lists. It walks the tree level by level and runs no callback.
   */
  #collect(topic: string, hits: Subscribers<V, K>[]): number {
    let now = this.#now;
    let next = this.#next;
    let count = 0;
    let wide = 1;
    now[0] = this.#root;
    let wildcards = !topic.startsWith("$");
    let at = 0;
    while (at <= topic.length && wide > 0) {
      const end = levelEnd(topic, at);
      const level = topic.slice(at, end);
      let found = 0;
      for (let i = 0; i < wide; i++) {
        const node = now[i];
        if (wildcards) {
          if (node.hash !== undefined) hits[count++] = node.hash;
          if (node.plus !== undefined) next[found++] = node.plus;
        }
        const child = node.literal(level);
        if (child !== undefined) next[found++] = child;
        else if (node.leaves !== undefined) {
          const leaf = node.leaves.get(level);
          if (leaf !== undefined) (this.#reached ??= []).push([leaf, node.path + level, end]);
        }
      }
      const swap = now;
      now = next;
      next = swap;
      wide = found;
      wildcards = true;
      at = end + 1;
    }
    for (let i = 0; i < wide; i++) {
      const node = now[i];
      if (node.here !== undefined) hits[count++] = node.here;
      if (node.hash !== undefined) hits[count++] = node.hash;
    }
    if (now.length > KEPT_SCRATCH || next.length > KEPT_SCRATCH) {
      this.#now = [];
      this.#next = [];
    }
    return count;
  }
}

/**
 * Copies the text of one topic level. In V8, a substring can otherwise keep the whole filter string
 * in memory.
 */
function own(level: string): string {
  return level.length < VIEW_LENGTH ? level : (" " + level).slice(1);
}
