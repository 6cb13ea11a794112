/**
 * The minimum number of removals before the entries are copied to a new Map, which helps V8's
 * garbage collector. The copy happens after this many removals plus twice the map's size.
 */
const FEWEST_REMOVALS = 64;

/**
 * A Map for entries that are added and removed with every message, which avoids slow garbage
 * collections. Do not call `set` while iterating.
 *
 * With frequent removals, a V8 Map keeps replacing its hash table, and each old table points to the
 * next. Once one table is in the old generation, all later tables and their contents survive minor
 * garbage collections. Those collections then take milliseconds each. Copying the entries to a new
 * Map from time to time breaks the chain of tables.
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
