import { Fifo } from "../../../platform/collections/fifo.ts";
import type { Message, StoredRecord } from "../../../storage/record.ts";
import { readerMemory } from "../../reader_memory.ts";
import type { Session } from "../../session/session.ts";
import type { WindowEntry } from "../../session/window.ts";
import type { Erasures } from "../../erasures.ts";

const OPEN_RECORD_BYTES = 256;

/** A record that a consumer group has read and no member has acknowledged yet. */
export interface OpenRecord {
  readonly record: StoredRecord;
  readonly bytes: number;
  readonly lane: GroupLane;
  readonly erasures: Erasures;
  /** Its latest delivery at QoS 1. Deliveries from before a seek match no open record. */
  entry: WindowEntry | undefined;
}

/**
 * An in-memory queue of records that a consumer group has yet to send. A group normally has one
 * such queue. A group that guarantees the order within each topic has several, and a hash of the
 * topic selects the queue.
 */
export class GroupLane {
  /**
   * The consumer group member that got the last record from this queue. Undefined when no record
   * from the queue is in flight.
   */
  holder: Session | undefined;
  out = 0;
  readonly #fresh = new Fifo<OpenRecord>();
  /**
   * The requeued records, which a member received but did not acknowledge. They are sent before all
   * new records. The array is sorted on demand, with the oldest record last.
   */
  readonly #returned: OpenRecord[] = [];
  #sorted = true;

  constructor(readonly slice: number) {}

  get empty(): boolean {
    return this.#fresh.length + this.#returned.length === 0;
  }

  get first(): OpenRecord | undefined {
    if (!this.#sorted) this.#returned.sort((a, b) => b.record.offset - a.record.offset);
    this.#sorted = true;
    return this.#returned.at(-1) ?? this.#fresh.peek();
  }

  add(open: OpenRecord, returned: boolean): void {
    if (!returned) return this.#fresh.push(open);
    this.#returned.push(open);
    this.#sorted = false;
  }

  upcoming(): Iterable<Message> {
    return this.#fresh.values().map(({ record }) => record.message);
  }

  shift(): void {
    if (this.#returned.pop() === undefined) this.#fresh.shift();
  }
}

/**
 * Holds all unsent records of a consumer group. The topics are split into partitions, and each
 * partition has its own queue ("lane"). A slow member therefore blocks only its own partitions.
 */
export class Lanes {
  length = 0;
  bytes = 0;
  readonly #lanes: (GroupLane | undefined)[] = [];
  /** The queues that have records ready to send, in the order in which they will be served. */
  readonly #due = new Fifo<GroupLane>();
  readonly #blocked: GroupLane[] = [];
  readonly #holds = readerMemory.meter(this);

  get #weight(): number {
    return this.bytes + this.length * OPEN_RECORD_BYTES;
  }

  /** All groups share one memory limit. */
  get mayGrow(): boolean {
    return this.length === 0 || this.#weight < readerMemory.allowance(Infinity);
  }

  close(): void {
    this.#holds(0);
  }

  of(slice: number): GroupLane {
    return this.#lanes[slice] ??= new GroupLane(slice);
  }

  add(open: OpenRecord, returned: boolean): void {
    if (open.lane.empty) this.#due.push(open.lane);
    open.lane.add(open, returned);
    this.length++;
    this.bytes += open.bytes;
    this.#holds(this.#weight);
  }

  /** The record that each queue would send next. */
  firsts(): OpenRecord[] {
    return this.#lanes.flatMap((lane) => lane?.first ?? []);
  }

  /** A queue is blocked when no member could take its first record. */
  unblock(): void {
    for (const lane of this.#blocked) this.#due.push(lane);
    this.#blocked.length = 0;
  }

  /**
   * Sends the first record of one queue by calling `hand`. If `hand` returns false, that queue is
   * marked as blocked and the next one is tried. Returns true if a record was taken from a queue.
   */
  offer(hand: (open: OpenRecord) => boolean): boolean {
    for (let lane = this.#due.peek(); lane !== undefined; lane = this.#due.peek()) {
      const open = lane.first!;
      if (!hand(open)) {
        this.#blocked.push(this.#due.shift()!);
        continue;
      }
      lane.shift();
      this.length--;
      this.bytes -= open.bytes;
      this.#holds(this.#weight);
      if (lane.empty) this.#due.shift();
      else if (this.#due.length > 1) this.#due.push(this.#due.shift()!);
      return true;
    }
    return false;
  }
}
