import type { Offset } from "../../record.ts";

/** Compacting a shorter array is not worth the work. */
const SMALLEST_COMPACTION = 64;

/**
 * A list of records in ascending offset order. Records are added at the end and mostly removed from
 * the front.
 *
 * A removed record is replaced by its offset as a tombstone. This frees the payload immediately and
 * keeps the slots sorted. The array is compacted when half of its slots are tombstones, so the
 * amortized cost of compaction per removal is constant.
 */
export class RecordList<T extends { readonly offset: Offset }> {
  #slots: (T | Offset)[] = [];
  /** The index of the first slot that holds a record. */
  #head = 0;
  #live = 0;

  get length(): number {
    return this.#live;
  }

  first(): T | undefined {
    return this.#live === 0 ? undefined : this.#slots[this.#head] as T;
  }

  /** The record's offset must be higher than all offsets added before. */
  push(record: T): void {
    this.#slots.push(record);
    this.#live++;
  }

  get(offset: Offset): T | undefined {
    const slot = this.#slots[this.#find(offset)];
    return typeof slot === "object" && slot.offset === offset ? slot : undefined;
  }

  /** Returns false if no record has the same offset. */
  replace(record: T): boolean {
    const at = this.#find(record.offset);
    const slot = this.#slots[at];
    if (typeof slot !== "object" || slot.offset !== record.offset) return false;
    this.#slots[at] = record;
    return true;
  }

  remove(offset: Offset): T | undefined {
    const at = this.#find(offset);
    const slot = this.#slots[at];
    if (typeof slot !== "object" || slot.offset !== offset) return undefined;
    this.#slots[at] = offset;
    this.#live--;
    if (at === this.#head) this.#advance();
    this.#compact();
    return slot;
  }

  shift(): T | undefined {
    const first = this.first();
    if (first === undefined) return undefined;
    this.#slots[this.#head] = first.offset;
    this.#live--;
    this.#advance();
    this.#compact();
    return first;
  }

  /** Stops when `visit` returns false. `visit` must not change the list. */
  walk(from: Offset, visit: (record: T) => boolean): void {
    for (let at = this.#find(from); at < this.#slots.length; at++) {
      const slot = this.#slots[at];
      if (typeof slot === "object" && !visit(slot)) return;
    }
  }

  toArray(): T[] {
    if (this.#live === this.#slots.length - this.#head) {
      return this.#slots.slice(this.#head) as T[];
    }
    const records: T[] = [];
    this.walk(0, (record) => records.push(record) > 0);
    return records;
  }

  /** This includes the tombstones. */
  get slots(): number {
    return this.#slots.length;
  }

  #advance(): void {
    while (this.#head < this.#slots.length && typeof this.#slots[this.#head] === "number") {
      this.#head++;
    }
  }

  #compact(): void {
    const { length } = this.#slots;
    if (length < SMALLEST_COMPACTION || this.#live * 2 > length) return;
    this.#slots = this.toArray();
    this.#head = 0;
  }

  /** Returns the index of the first slot whose offset is at least `offset`. */
  #find(offset: Offset): number {
    const slots = this.#slots;
    let low = this.#head;
    let high = slots.length;
    if (low === high || offset <= offsetOf(slots[low])) return low;
    // If the offsets have no gaps, the index can be calculated without a search.
    const guess = low + (offset - offsetOf(slots[low]));
    if (guess < high && offsetOf(slots[guess]) === offset) return guess;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (offsetOf(slots[middle]) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function offsetOf(slot: { readonly offset: Offset } | Offset): Offset {
  return typeof slot === "number" ? slot : slot.offset;
}
