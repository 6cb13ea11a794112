import { Fifo } from "../../platform/fifo.ts";
import type { StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";

/** A record that a consumer group has read and no member has acknowledged yet. */
export interface OpenRecord {
  readonly record: StoredRecord;
  /** The size of the record in bytes. */
  readonly bytes: number;
  readonly lane: GroupLane;
}

/**
 * A queue of a consumer group's unsent records for one partition ("slice") of the topics. The
 * records of a partition are sent in order. A group that does not preserve the order of topics has
 * a single partition.
 */
export class GroupLane {
  /**
   * The member that was last sent a record from this queue. Undefined when all sent records of the
   * queue are finished.
   */
  holder: Session | undefined;
  out = 0;
  readonly #fresh = new Fifo<OpenRecord>();
  /**
   * The records that came back from a member unacknowledged. They are sent before the records that
   * have never been sent. When the array is sorted, the oldest record is last.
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

  /** Removes the oldest record from the queue. */
  shift(): void {
    if (this.#returned.pop() === undefined) this.#fresh.shift();
  }
}

/**
 * Keeps a consumer group's unsent records in one queue ("lane") for each partition of the topics,
 * so that a slow member blocks only its own partitions.
 */
export class Lanes {
  /** The total number of unsent records in the queues of all topic partitions. */
  length = 0;
  bytes = 0;
  readonly #lanes: (GroupLane | undefined)[] = [];
  /**
   * The per-partition queues that have unsent records and are not blocked, in the order in which
   * they will be tried.
   */
  readonly #due = new Fifo<GroupLane>();
  readonly #blocked: GroupLane[] = [];

  of(slice: number): GroupLane {
    return this.#lanes[slice] ??= new GroupLane(slice);
  }

  add(open: OpenRecord, returned: boolean): void {
    if (open.lane.empty) this.#due.push(open.lane);
    open.lane.add(open, returned);
    this.length++;
    this.bytes += open.bytes;
  }

  /**
   * Lets delivery try again all per-partition queues whose first record no member could take,
   * because members may have capacity now.
   */
  unblock(): void {
    for (const lane of this.#blocked) this.#due.push(lane);
    this.#blocked.length = 0;
  }

  /**
   * Tries to send one record. Passes the first record of each unblocked per-partition queue to the
   * callback `hand`, round-robin, until the callback accepts a record. Returns false if no record
   * was accepted.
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
      if (lane.empty) this.#due.shift();
      else if (this.#due.length > 1) this.#due.push(this.#due.shift()!);
      return true;
    }
    return false;
  }
}
