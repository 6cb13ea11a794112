/** Removals, beside twice the size, after which the entries move. */
const FEWEST_REMOVALS = 64;

/**
 * A Map for entries that come and go with every message. Do not `set` while iterating.
 *
 * A Map of V8 that is used so keeps changing its table, and each table points to the next. Once one of them
 * is old, all later ones survive the young collections with whatever they held, and each collection takes
 * milliseconds. Moving the entries to a new Map now and then ends that chain.
 */
export class TurnoverMap<Key, Value> {
  #map: Map<Key, Value> | undefined;
  #removals = 0;

  get size(): number {
    return this.#map?.size ?? 0;
  }

  get(key: Key): Value | undefined {
    return this.#map?.get(key);
  }

  has(key: Key): boolean {
    return this.#map?.has(key) ?? false;
  }

  set(key: Key, value: Value): void {
    if (this.#map === undefined || this.#removals > FEWEST_REMOVALS + 2 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#removals = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    if (this.#map?.delete(key)) this.#removals++;
  }

  clear(): void {
    this.#removals += this.size;
    this.#map?.clear();
  }

  keys(): MapIterator<Key> {
    return (this.#map ?? NOTHING).keys();
  }

  values(): MapIterator<Value> {
    return (this.#map ?? NOTHING).values();
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return (this.#map ?? NOTHING).entries();
  }
}

const NOTHING = new Map<never, never>();
