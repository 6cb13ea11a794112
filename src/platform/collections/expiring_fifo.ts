import { Fifo } from "./fifo.ts";
import { Heap } from "./heap.ts";

/** The place of an item that expires. It is empty once the item has been taken from the middle. */
class ExpiringPlace<T> {
  heapIndex = -1;

  constructor(public item: T | undefined, readonly expiresAt: number) {}
}

/**
 * A FIFO queue whose expired items can be taken out wherever they stand, without a search. An item that
 * never expires costs no more than in a `Fifo`.
 */
export class ExpiringFifo<T extends object> {
  /** The first place is never empty. */
  #places = new Fifo<T | ExpiringPlace<T>>();
  #expiring: Heap<ExpiringPlace<T>> | undefined;
  #empty = 0;

  get length(): number {
    return this.#places.length - this.#empty;
  }

  /** True if an item has a time of expiry. */
  get mayExpire(): boolean {
    return this.#expiring?.first !== undefined;
  }

  push(item: T, expiresAt: number): void {
    this.#places.push(this.#placeOf(item, expiresAt));
  }

  unshift(items: readonly T[], expiresAt: (item: T) => number): void {
    this.#places.unshift(items.map((item) => this.#placeOf(item, expiresAt(item))));
  }

  #placeOf(item: T, expiresAt: number): T | ExpiringPlace<T> {
    if (expiresAt === Infinity) return item;
    const place = new ExpiringPlace(item, expiresAt);
    (this.#expiring ??= new Heap((a, b) => a.expiresAt < b.expiresAt)).add(place);
    return place;
  }

  peek(): T | undefined {
    return itemOf(this.#places.peek());
  }

  /** The queue must not change meanwhile. */
  *values(): Generator<T> {
    for (const place of this.#places.values()) {
      const item = itemOf(place);
      if (item !== undefined) yield item;
    }
  }

  shift(): T | undefined {
    const place = this.#places.shift();
    if (place instanceof ExpiringPlace) this.#expiring!.remove(place);
    if (this.#empty > 0) this.#dropEmptyPlaces();
    return itemOf(place);
  }

  /** Takes out one item that has expired by `now`, if there is one. */
  takeExpired(now: number): T | undefined {
    const place = this.#expiring?.first;
    if (place === undefined || place.expiresAt > now) return undefined;
    const { item } = place;
    this.#expiring!.remove(place);
    place.item = undefined;
    this.#empty++;
    this.#dropEmptyPlaces();
    return item;
  }

  #dropEmptyPlaces(): void {
    for (; this.#empty > 0 && this.peek() === undefined; this.#empty--) this.#places.shift();
    if (this.#empty <= this.length) return;
    const all = this.#places;
    this.#places = new Fifo();
    this.#empty = 0;
    for (const place of all.values()) if (itemOf(place) !== undefined) this.#places.push(place);
  }
}

function itemOf<T>(place: T | ExpiringPlace<T> | undefined): T | undefined {
  return place instanceof ExpiringPlace ? place.item : place;
}
