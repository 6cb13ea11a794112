/** The store of jobs. */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { BorrowedMessage, Message, Offset, StoredRecord } from "../record.ts";
import type { AppendStore } from "./append.ts";
import type { RecordStore } from "./record_store.ts";

export type Backoff =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number; readonly mostMs?: number };

/** What speaks for a job crashing its workers. Like a lease, it is kept in memory only. */
export interface JobSuspicion {
  /** The number of connections that ended while they held the job. */
  readonly losses: number;
  /** How many of those held no other job, and were cut before its PUBACK. */
  readonly cuts: number;
  /** The most jobs that a connection may hold while it has this one, which counts too. */
  readonly mostJobs: number;
  /** True if the job goes out again without a pause after its last loss. */
  readonly skipsPause: boolean;
}

/** Identifies one delivery of a job to a worker. Leases are kept in memory only. */
export interface Lease {
  readonly offset: Offset;
  /**
   * A requeued job gets a new number, so a late reply to the earlier delivery can be recognized.
   * Compare these numbers only for equality.
   */
  readonly epoch: number;
}

export interface Offer extends Lease {
  readonly message: Message;
  /** Starts at 1. */
  readonly attempt: number;
  /**
   * True if the job was delivered before, and its last worker left without acknowledging or
   * rejecting it.
   */
  readonly redelivered?: boolean;
  readonly suspicion?: JobSuspicion;
}

export interface Job extends StoredRecord {
  readonly attempts: number;
  /** 0n if the job was never delivered. */
  readonly firstDelivered: Nanoseconds;
  readonly lastDelivered: Nanoseconds;
}

export interface JobSketch {
  readonly offset: Offset;
  readonly topic: string;
  /** The time when the broker received the job. */
  readonly storedAt: Nanoseconds;
  readonly attempts: number;
  /** 0n if the job was never delivered. */
  readonly lastDelivered: Nanoseconds;
}

/**
 * Gives each job to one worker at a time. Each arrow is the method that changes the state.
 *
 * ```
 * available --offer--> delivering --lease--> leased --resolve--> deleted
 *     ^                    |                   |
 *     +---- release -------+-------------------+
 * ```
 *
 * A delivery counts as an attempt when the worker's PUBACK or reply arrives, whichever is first.
 * Deadlines and retry delays use the monotonic clock and are not stored, so every job is available
 * immediately after a restart.
 */
export interface QueueStore extends RecordStore {
  readonly kind: "queue";
  bytes(): number;
  /** The number of jobs, including those that a worker is processing. */
  depth(): number;
  /** Estimates the memory of the jobs that are prefetched, leased or waiting for a retry. */
  memoryBytes(): number;
  setMaxBytes(bytes: number | undefined): void;
  /** While room is expected, a database delays the jobs that exceed `max_bytes`. Memory refuses them. */
  expectRoom(isExpected: boolean): void;
  setBackoff(backoff: Backoff): void;
  setMaxAttempts(attempts: number): void;
  /** Makes offers pass over the jobs that `isSkipped` chooses and those below `from`, until the next call. */
  skip(isSkipped?: (message: Message) => boolean, from?: Offset): void;
  /**
   * Marks the available job with the lowest offset as being delivered. Returns undefined if no job
   * is available at `now` (monotonic ms). A job that has used all its attempts is never chosen.
   */
  offer(now: number): Promise<Offer | undefined>;
  /** Returns undefined if the next job is not in memory. `offer` may then still find one. */
  offerBuffered(now: number): Offer | undefined;
  /** Returns the monotonic time at which the next retry delay ends, or Infinity if no job waits. */
  nextRetryAt(): number;
  /** `listener` is called whenever a job returns to the queue. */
  onAvailable(listener: () => void): void;
  /** Hands over a job that has just been committed, so that `offer` need not read it. */
  readonly stored: (offset: Offset, message: BorrowedMessage) => void;
  /** Counts an attempt when a worker has received the job. Returns false if the lease has ended. */
  lease(lease: Lease, at: Nanoseconds): Promise<boolean>;
  /**
   * Deletes a completed job. Returns false if the lease has ended, or if the job already waits to
   * be dead-lettered.
   */
  resolve(lease: Lease): Promise<boolean>;
  /**
   * Requeues a job, which becomes available again after its retry delay. Returns `stale` if the
   * lease had already ended. Returns `spent` if the job has no attempts left. It then stays
   * unavailable until it is dead-lettered or discarded.
   *
   * @param options.spend true to count this delivery as an attempt, if it was not counted yet
   * @param options.refund true to take the attempt back, if `lease` has counted it
   * @param options.gapFrom the start of the retry delay, in monotonic milliseconds
   * @param options.redelivered true to mark the job's next offer as redelivered
   * @param options.suspicion is handed to the job's next offer
   */
  release(
    lease: Lease,
    options: {
      readonly spend: boolean;
      readonly refund?: boolean;
      readonly at: Nanoseconds;
      readonly gapFrom: number;
      readonly redelivered?: boolean;
      readonly suspicion?: JobSuspicion;
    },
  ): Promise<"available" | "spent" | "stale">;
  /**
   * Returns up to `max` jobs with the most delivery attempts. Jobs with equal attempts are ordered
   * by offset. It examines every job in the queue, but reads no payloads and changes no state.
   */
  worst(max: number): Promise<readonly JobSketch[]>;
  /**
   * Reads up to `max` jobs and about `maxBytes` bytes, starting at offset `from`. Jobs that workers
   * are processing are included. It returns at least one job if there is one.
   */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Deletes a job without creating a dead letter. Returns false if the job does not exist or a
   * worker is processing it.
   */
  discard(offset: Offset): Promise<boolean>;
  /** Returns undefined if the lease has ended. */
  job(lease: Lease): Promise<Job | undefined>;
  /**
   * Returns up to `max` jobs that were received before `before` or have no attempts left. They must
   * be removed from the queue. Jobs that a worker is processing are skipped.
   */
  overdue(before: Nanoseconds, max: number): Promise<readonly Job[]>;
  /**
   * Atomically moves a job to `into`, and may use the reserve of full storage. `lease` is needed if
   * a worker is processing the job. Returns the stored dead letter, or undefined if the job no
   * longer exists or has another lease.
   */
  deadLetter(
    offset: Offset,
    lease: Lease | undefined,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}
