import { Heap } from "../../platform/collections/heap.ts";
import type { JobSuspicion } from "../contract.ts";
import type { Offset } from "../record.ts";

/**
 * The maximum number of requeued jobs whose retry delay one queue tracks. Each takes about 150
 * bytes, so the total is at most 10 MB. Above this limit, the job whose delay ends soonest becomes
 * available immediately.
 */
export const MOST_RETURNED_JOBS = 65_536;

export interface ReturnedJob {
  readonly offset: Offset;
  /** The earliest time at which the job may be delivered again, in monotonic milliseconds. */
  readonly readyAt: number;
  /**
   * True if the job was last sent to a worker that disconnected without acknowledging or rejecting
   * it.
   */
  readonly redelivered?: boolean;
  readonly suspicion?: JobSuspicion;
}

interface ReturnedJobSlot extends ReturnedJob {
  due: boolean;
  /** This job's position in the array of the binary heap that holds it. */
  heapIndex: number;
}

/**
 * Tracks the requeued jobs of one work queue in two heaps. Jobs that wait for their retry delay are
 * ordered by the end of the delay. Jobs that are ready are ordered by offset.
 */
export class ReturnedJobs {
  #byOffset = new Map<Offset, ReturnedJobSlot>();
  #waiting = new Heap<ReturnedJobSlot>(endsSooner);
  #ready = new Heap<ReturnedJobSlot>((a, b) => a.offset < b.offset);

  get size(): number {
    return this.#byOffset.size;
  }

  /** Infinity if there are no requeued jobs. */
  get nextReadyAt(): number {
    return (this.#ready.first ?? this.#waiting.first)?.readyAt ?? Infinity;
  }

  has(offset: Offset): boolean {
    return this.#byOffset.has(offset);
  }

  /**
   * If this exceeds the limit on tracked jobs, the job whose delay ends soonest is removed and
   * returned.
   */
  add(job: ReturnedJob): ReturnedJob | undefined {
    const slot: ReturnedJobSlot = { ...job, due: false, heapIndex: -1 };
    this.#byOffset.set(job.offset, slot);
    this.#waiting.add(slot);
    if (this.#byOffset.size <= MOST_RETURNED_JOBS) return undefined;
    const given = this.#waiting.first!;
    this.remove(given.offset);
    return given;
  }

  remove(offset: Offset): ReturnedJob | undefined {
    const slot = this.#byOffset.get(offset);
    if (slot === undefined) return undefined;
    this.#byOffset.delete(offset);
    if (slot.due) this.#ready.remove(slot);
    else this.#waiting.remove(slot);
    return slot;
  }

  /**
   * Looks at the jobs whose retry delay has ended at `now`, and returns the one with the lowest
   * offset. The job is not removed.
   */
  lowestReady(now: number): ReturnedJob | undefined {
    while (this.#waiting.first !== undefined && this.#waiting.first.readyAt <= now) {
      const slot = this.#waiting.first;
      this.#waiting.remove(slot);
      slot.due = true;
      this.#ready.add(slot);
    }
    return this.#ready.first;
  }
}

function endsSooner(a: ReturnedJob, b: ReturnedJob): boolean {
  return a.readyAt < b.readyAt || (a.readyAt === b.readyAt && a.offset < b.offset);
}
