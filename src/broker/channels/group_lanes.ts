import { Fifo } from "../../platform/fifo.ts";
import type { StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";

/** A record that a consumer group has read and no member has acknowledged yet. */
export interface OpenRecord {
  readonly record: StoredRecord;
  /** The size of the record in bytes, as `recordSize` computes it. */
  readonly bytes: number;
  readonly lane: GroupLane;
}

/**
 * The queue of a consumer group's waiting records in one slice of topics. They are sent in order. A
 * group that is not ordered has a single slice.
 */
export class GroupLane {
  /**
   * The session that was sent this lane's last record. `out` is the number of the lane's records in
   * flight.
   */
  holder: Session | undefined;
  out = 0;
  readonly #fresh = new Fifo<OpenRecord>();
  /**
   * The requeued records, which are older than all records in `#fresh`. When sorted, the oldest is
   * last.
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

  /** Removes the record that `first` returned. */
  shift(): void {
    if (this.#returned.pop() === undefined) this.#fresh.shift();
  }
}

/**
 * Holds a consumer group's waiting records in one lane for each slice of topics, so that a slow
 * member blocks only its own slices.
 */
export class Lanes {
  /** The number of waiting records. `bytes` is their total size. */
  length = 0;
  bytes = 0;
  readonly #lanes: (GroupLane | undefined)[] = [];
  /**
   * The lanes that are ready to be tried. Every lane with waiting records is either here or in
   * `#blocked`.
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

  /** Makes the blocked lanes ready again, because members may have free capacity. */
  unblock(): void {
    for (const lane of this.#blocked) this.#due.push(lane);
    this.#blocked.length = 0;
  }

  /**
   * Offers the first record of each ready lane to `hand`, round-robin, until it accepts one.
   * Returns false if it accepted none.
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
