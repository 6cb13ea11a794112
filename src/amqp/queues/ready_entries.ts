import { Fifo } from "../../platform/fifo.ts";
import type { QueueEntry } from "./entry.ts";

/**
 * The minimum number of unused entries before a queue's list of ready messages is rebuilt without
 * them. An unused entry is left behind when a message is removed from the middle of the queue.
 */
const COMPACT_AT = 1024;

/**
 * Selects how requeued messages are put back in order. Up to this many are inserted one by one,
 * which is faster than sorting. More than this many are appended, and the whole list is then
 * sorted.
 */
const FEW = 8;

/**
 * The ready messages of a queue, ordered by priority (highest first) and then by sequence number. A
 * new message goes to the end, and a requeued message returns to its original position.
 */
export class ReadyEntries {
  /** One list of ready messages for each priority. The array index is the priority. */
  #lanes: (PriorityLevel | undefined)[] = [];
  #struck = 0;
  count = 0;
  bytes = 0;

  push(entry: QueueEntry): void {
    this.#counted(entry, 1);
    this.#lane(entry.priority).push(entry);
  }

  merge(entries: readonly QueueEntry[]): void {
    for (const entry of entries) this.#counted(entry, 1);
    for (const [priority, same] of Map.groupBy(entries, (entry) => entry.priority)) {
      this.#lane(priority).merge(same);
    }
  }

  #lane(priority: number): PriorityLevel {
    return this.#lanes[priority] ??= new PriorityLevel();
  }

  #counted(entry: QueueEntry, sign: 1 | -1): void {
    this.count += sign;
    this.bytes += sign * entry.bytes;
  }

  first(): QueueEntry | undefined {
    const lanes = this.#lanes;
    while (this.count > 0) {
      const lane = lanes[lanes.length - 1];
      const entry = lane?.first();
      if (entry === undefined) lanes.pop();
      else if (entry.state === "ready") return entry;
      else {
        lane!.shift();
        this.#struck--;
      }
    }
    return undefined;
  }

  shift(): QueueEntry | undefined {
    const entry = this.first();
    if (entry === undefined) return undefined;
    this.#lanes[entry.priority]!.shift();
    this.#counted(entry, -1);
    return entry;
  }

  /**
   * Removes a message from any position in the queue. For speed, `entry` stays in the internal list
   * and is skipped when the list is read. The caller must therefore never add this `entry` object
   * again.
   */
  strike(entry: QueueEntry): void {
    this.#counted(entry, -1);
    if (++this.#struck < COMPACT_AT || this.#struck < this.count) return;
    for (const left of this.clear()) this.push(left);
  }

  /** Yields the entries in delivery order. */
  *[Symbol.iterator](): Iterator<QueueEntry> {
    for (const lane of this.#lanes.toReversed()) {
      for (const entry of lane ?? []) if (entry.state === "ready") yield entry;
    }
  }

  /** Removes and returns all entries. */
  clear(): QueueEntry[] {
    const all = [...this];
    this.#lanes = [];
    this.count = this.bytes = this.#struck = 0;
    return all;
  }
}

/**
 * The ready messages of one priority. New and requeued messages are kept in separate lists, which
 * are read together in sequence order.
 */
class PriorityLevel {
  readonly #fresh = new Fifo<QueueEntry>();
  /**
   * The requeued messages, sorted by sequence number. The elements before index `#head` have
   * already been taken out for delivery, and are ignored.
   */
  #returned: QueueEntry[] = [];
  #head = 0;

  push(entry: QueueEntry): void {
    const last = this.#fresh.last();
    if (last !== undefined && entry.seq < last.seq) this.merge([entry]);
    else this.#fresh.push(entry);
  }

  merge(entries: readonly QueueEntry[]): void {
    if (entries.length <= FEW) return entries.forEach((entry) => this.#insert(entry));
    this.#returned = this.#returned.slice(this.#head).concat(entries).sort((a, b) => a.seq - b.seq);
    this.#head = 0;
  }

  #insert(entry: QueueEntry): void {
    let low = this.#head;
    let high = this.#returned.length;
    while (low < high) {
      const middle = low + high >> 1;
      if (this.#returned[middle].seq < entry.seq) low = middle + 1;
      else high = middle;
    }
    if (low === this.#head && low > 0) this.#returned[--this.#head] = entry;
    else this.#returned.splice(low, 0, entry);
  }

  first(): QueueEntry | undefined {
    return earlier(this.#fresh.peek(), this.#returned.at(this.#head));
  }

  shift(): void {
    if (this.first() === this.#fresh.peek()) this.#fresh.shift();
    else if (++this.#head * 2 >= this.#returned.length) {
      this.#returned.splice(0, this.#head);
      this.#head = 0;
    }
  }

  *[Symbol.iterator](): Iterator<QueueEntry> {
    for (let fresh = 0, returned = this.#head;;) {
      const next = earlier(this.#fresh.at(fresh), this.#returned.at(returned));
      if (next === undefined) return;
      if (next === this.#fresh.at(fresh)) fresh++;
      else returned++;
      yield next;
    }
  }
}

function earlier(a: QueueEntry | undefined, b: QueueEntry | undefined): QueueEntry | undefined {
  return b === undefined || a !== undefined && a.seq < b.seq ? a : b;
}
