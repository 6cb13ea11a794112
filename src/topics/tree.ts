import { levelEnd } from "./filter.ts";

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

  constructor(readonly parent: TreeNode<V, K> | undefined, readonly level: string) {}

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
      this.only === undefined && this.many === undefined;
  }
}

/**
 * A tree of subscriptions that finds those which match a topic. A subscription is identified by its
 * filter and a key, such as a client id, and holds a value. Filters must be valid. The caller
 * decides which matches get a delivery and how to handle a client with several matches.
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
    for (let at = 0; at <= filter.length;) {
      const end = levelEnd(filter, at);
      const level = filter.slice(at, end);
      if (level === "#") {
        subscribers = node.hash ??= new Subscribers(filter);
        break;
      }
      let child = level === "+" ? node.plus : node.literal(level);
      if (child === undefined) {
        child = new TreeNode(node, own(level));
        node.attach(child);
        this.#nodes++;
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
    if (node === undefined) return undefined;
    const wild = endsWithHash(filter);
    const subscribers = wild ? node.hash : node.here;
    const place = subscribers === undefined ? -1 : subscribers.place(key);
    if (subscribers === undefined || place < 0) return undefined;
    const old = subscribers.values[place];
    if (this.#walks > 0) subscribers.values = subscribers.values.slice();
    subscribers.take(place);
    this.#size--;
    if (subscribers.keys.length > 0) return old;
    if (wild) node.hash = undefined;
    else node.here = undefined;
    for (let gone = node; gone.bare && gone.parent !== undefined; gone = gone.parent) {
      gone.parent.detach(gone);
      this.#nodes--;
    }
    return old;
  }

  /** Returns the value of a subscription, or undefined if it does not exist. */
  get(filter: string, key: K): V | undefined {
    const subscribers = this.#subscribers(filter);
    const place = subscribers === undefined ? -1 : subscribers.place(key);
    return subscribers === undefined || place < 0 ? undefined : subscribers.values[place];
  }

  /** Returns a new array with the values of all subscriptions that have exactly this filter. */
  at(filter: string): V[] {
    return this.#subscribers(filter)?.values.slice() ?? [];
  }

  #subscribers(filter: string): Subscribers<V, K> | undefined {
    const node = this.#descend(filter);
    return endsWithHash(filter) ? node?.hash : node?.here;
  }

  /**
   * Returns the tree node that stores the subscriptions of `filter`, or undefined if there is no
   * such node. A final `#` has no node of its own, so `a/b/#` gives the node of `a/b`.
   */
  #descend(filter: string): TreeNode<V, K> | undefined {
    let node: TreeNode<V, K> | undefined = this.#root;
    for (let at = 0; node !== undefined && at <= filter.length;) {
      const end = levelEnd(filter, at);
      const level = filter.slice(at, end);
      if (level === "#") return node;
      node = level === "+" ? node.plus : node.literal(level);
      at = end + 1;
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
    this.#walks++;
    try {
      for (let i = 0; i < count; i++) {
        const { filter, values } = hits[i];
        const end = values.length;
        for (let j = 0; j < end; j++) visit(values[j], filter);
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

function endsWithHash(filter: string): boolean {
  return filter.charCodeAt(filter.length - 1) === 0x23;
}

/**
 * Copies the text of one topic level. In V8, a substring can otherwise keep the whole filter string
 * in memory.
 */
function own(level: string): string {
  return level.length < VIEW_LENGTH ? level : (" " + level).slice(1);
}
