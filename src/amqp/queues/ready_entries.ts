import { bisect } from "../../platform/collections/bisect.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import type { QueueEntry } from "./entry.ts";

/** The lists are rebuilt once `strike` has left at least this many unused entries in them. */
const COMPACT_AT = 1024;

/** Up to this many requeued messages are inserted one by one, which is faster than sorting. */
const FEW = 8;

/** A quorum queue has two priority levels. From this `priority` on, a message gets the high one. */
const URGENT_FROM = 5;

/** Every third delivery of a quorum queue takes the oldest message, so that none is starved. */
const OLDEST_EVERY = 3;

export function quorumRank(priority: number): number {
  return priority >= URGENT_FROM ? 1 : 0;
}

/**
 * The ready messages of a queue, ordered by priority (highest first) and then by sequence number. A
 * requeued message returns to its original position.
 */
export class ReadyEntries {
  /** The index is the priority. */
  #lanes: (PriorityLevel | undefined)[] = [];
  #struck = 0;
  count = 0;
  bytes = 0;
  #turn = 0;

  constructor(private readonly quorum: boolean) {}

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
      const entry = this.#firstOf(lanes[lanes.length - 1]);
      if (entry === undefined) lanes.pop();
      else return this.#takesOldest(this.#turn) ? earlier(entry, this.#firstOf(lanes[0])) : entry;
    }
    return undefined;
  }

  #takesOldest(turn: number): boolean {
    return this.quorum && turn % OLDEST_EVERY === OLDEST_EVERY - 1;
  }

  /** Also discards the entries at the front that `strike` has removed. */
  #firstOf(lane: PriorityLevel | undefined): QueueEntry | undefined {
    for (;;) {
      const entry = lane?.first();
      if (entry === undefined || entry.state === "ready") return entry;
      lane!.shift();
      this.#struck--;
    }
  }

  shift(): QueueEntry | undefined {
    const entry = this.first();
    if (entry === undefined) return undefined;
    this.#lanes[entry.priority]!.shift();
    this.#turn = (this.#turn + 1) % OLDEST_EVERY;
    this.#counted(entry, -1);
    return entry;
  }

  /** For speed, `entry` stays in its list and is skipped, so it must never be added again. */
  strike(entry: QueueEntry): void {
    this.#counted(entry, -1);
    if (++this.#struck < COMPACT_AT || this.#struck < this.count) return;
    for (const left of this.clear()) this.push(left);
  }

  /** Yields the entries in delivery order. */
  *[Symbol.iterator](): Iterator<QueueEntry> {
    if (this.quorum && this.#lanes.length > 1) return yield* this.#interleaved();
    for (const lane of this.#lanes.toReversed()) {
      for (const entry of lane ?? []) if (entry.state === "ready") yield entry;
    }
  }

  *#interleaved(): Generator<QueueEntry> {
    const lanes = [0, 1].map((rank) =>
      Iterator.from<QueueEntry>(this.#lanes[rank] ?? []).filter(({ state }) => state === "ready")
    );
    const heads = lanes.map((lane) => lane.next().value);
    for (let turn = this.#turn;; turn++) {
      const [normal, urgent] = heads;
      const entry = this.#takesOldest(turn) ? earlier(urgent, normal) : urgent ?? normal;
      if (entry === undefined) return;
      yield entry;
      heads[entry.priority] = lanes[entry.priority].next().value;
    }
  }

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
  /** Sorted by sequence number. The elements before `#head` have been taken out already. */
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
    const returned = this.#returned;
    const at = bisect(this.#head, returned.length, (i) => returned[i].seq < entry.seq);
    if (at === this.#head && at > 0) returned[--this.#head] = entry;
    else returned.splice(at, 0, entry);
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
