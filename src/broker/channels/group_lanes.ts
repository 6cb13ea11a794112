import { Fifo } from "../../platform/fifo.ts";
import type { StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";

/** A record that a group has read and nobody has acknowledged. */
export interface OpenRecord {
  readonly record: StoredRecord;
  /** Its `recordSize`. */
  readonly bytes: number;
  readonly lane: GroupLane;
}

/** The records of one slice, which leave in order. A group that is not ordered has one slice. */
export class GroupLane {
  /** Who was sent the last of them, and how many are unacknowledged. */
  holder: Session | undefined;
  out = 0;
  readonly #fresh = new Fifo<OpenRecord>();
  /** What members gave back, which is older than all that is fresh. Once sorted, the oldest is last. */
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

  /** Removes what `first` has shown. */
  shift(): void {
    if (this.#returned.pop() === undefined) this.#fresh.shift();
  }
}

/** What waits for members, by slice, so that a slow member holds up its own slices and no others. */
export class Lanes {
  /** Records that wait, and their bytes. */
  length = 0;
  bytes = 0;
  readonly #lanes: (GroupLane | undefined)[] = [];
  /** Every lane in which something waits is in one of these two. */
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

  /** Members may have room again. */
  unblock(): void {
    for (const lane of this.#blocked) this.#due.push(lane);
    this.#blocked.length = 0;
  }

  /** Offers the first records of the lanes in turn until `hand` takes one. False: it took none. */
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
