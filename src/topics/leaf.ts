/**
 * A leaf holds a few subscriptions of the subscription tree in one flat array. The leaf replaces
 * all the nodes that their filters would need, and takes about a twentieth of that memory.
 *
 * The array has three items for each subscription: the filter's suffix, the key and the value. The
 * suffix is the text after the leaf's own topic level: it is empty, or it begins with a slash.
 *
 * A leaf is never changed. Each change creates a new array of exactly the needed length.
 */
import { matchesFrom } from "./filter.ts";

export type Leaf = readonly unknown[];

const ITEMS = 3;

/**
 * The maximum number of subscriptions in one flat array (a leaf) of the subscription tree. The
 * array is searched linearly, so it must stay short.
 */
const MOST_SUBSCRIPTIONS = 16;

/**
 * The maximum number of cached endings of topic filters. The cache saves memory, because filters
 * with the same ending share one string.
 */
const SHARED_SUFFIXES = 1_024;
/** The length of the longest filter ending that is cached. */
const LONGEST_SHARED_SUFFIX = 128;

/**
 * A cache of recently stored endings of topic filters, so that equal endings share one string. Many
 * devices subscribe to filters that end in the same levels.
 */
const suffixes = new Map<string, string>();

/**
 * Returns an interned copy of `suffix`, the end of a topic filter. A plain substring would keep the
 * whole filter string in memory.
 */
function shared(suffix: string): string {
  const known = suffixes.get(suffix);
  if (known !== undefined) return known;
  const copy = (" " + suffix).slice(1);
  if (suffixes.size >= SHARED_SUFFIXES) suffixes.clear();
  if (copy.length <= LONGEST_SHARED_SUFFIX) suffixes.set(copy, copy);
  return copy;
}

export const EMPTY_LEAF: Leaf = [];

export function isFull(leaf: Leaf): boolean {
  return leaf.length >= ITEMS * MOST_SUBSCRIPTIONS;
}

/** Returns the index of a subscription in the array `leaf`, or -1 if it is not there. */
export function placeIn(leaf: Leaf, suffix: string, key: unknown): number {
  for (let place = 0; place < leaf.length; place += ITEMS) {
    if (leaf[place + 1] === key && leaf[place] === suffix) return place;
  }
  return -1;
}

/**
 * Returns the value of the subscription at index `place` in the array `leaf`, or undefined if
 * `place` is -1.
 */
export function valueAt<V>(leaf: Leaf, place: number): V | undefined {
  return place < 0 ? undefined : leaf[place + 2] as V;
}

/**
 * Adds or updates one subscription, and returns the result as a copy of the array `leaf`. If
 * `place` is -1, the subscription is appended. Otherwise the subscription at index `place` gets the
 * new `value`.
 */
export function withSubscription(
  leaf: Leaf,
  place: number,
  suffix: string,
  key: unknown,
  value: unknown,
): Leaf {
  return place < 0 ? leaf.concat([shared(suffix), key, value]) : leaf.with(place + 2, value);
}

export function withoutSubscription(leaf: Leaf, place: number): Leaf {
  return leaf.toSpliced(place, ITEMS);
}

export function* subscriptionsIn<V, K>(leaf: Leaf): Generator<[suffix: string, key: K, value: V]> {
  for (let place = 0; place < leaf.length; place += ITEMS) {
    yield leaf.slice(place, place + ITEMS) as [string, K, V];
  }
}

/**
 * Calls `visit` for each subscription in `leaf` that matches `topic`. A leaf is a short list of
 * subscriptions whose filters begin with the same levels.
 * @param prefix those common levels
 * @param end the position in `topic` at which the common levels end
 */
export function matchLeaf<V>(
  leaf: Leaf,
  prefix: string,
  topic: string,
  end: number,
  visit: (value: V, filter: string) => void,
): void {
  for (let place = 0; place < leaf.length; place += ITEMS) {
    const suffix = leaf[place] as string;
    const matches = end === topic.length
      ? suffix === "" || suffix === "/#"
      : suffix !== "" && matchesFrom(suffix, 1, topic, end + 1);
    if (matches) visit(leaf[place + 2] as V, prefix + suffix);
  }
}
