import type { Nanoseconds } from "../platform/clock.ts";
import type { AppendStore, Job, JobSketch, RecordStore } from "./contract.ts";
import type { Message, Offset, StoredRecord } from "./record.ts";

/**
 * The stored rows of a queue. Leases are tracked separately, by `QueueLeases`. Each write is atomic
 * and may use reserved space.
 *
 * A queue's floor never moves, because jobs are removed in any order and no consumer reads them by
 * offset. Resolving a job is therefore a single deletion that updates no counter row.
 */
export interface JobRows extends RecordStore {
  bytes(): number;
  depth(): number;
  setMaxBytes(bytes: number | undefined): void;
  /**
   * Reads up to `max` jobs and about `maxBytes` bytes in offset order, starting at `from`. It
   * returns at least one job if there is one.
   */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Returns up to `max` jobs in offset order, starting at `from`, that were received before
   * `before` or have at least `spentAttempts` attempts. A job without a timestamp is never too old.
   * A `before` of `0n` means no age limit.
   */
  overdue(
    before: Nanoseconds,
    spentAttempts: number,
    from: Offset,
    max: number,
  ): Promise<readonly Job[]>;
  /** Returns up to `max` jobs, ordered by most attempts. See `QueueStore.worst`. */
  worst(max: number): Promise<readonly JobSketch[]>;
  /**
   * Stores a job's attempt count and last delivery time. It sets `firstDelivered` only if it is not
   * set yet.
   */
  recordAttempt(offset: Offset, attempts: number, at: Nanoseconds): Promise<void>;
  /** Deletes a job and updates `bytes` and `depth`. Returns false if the job did not exist. */
  remove(offset: Offset): Promise<boolean>;
  /**
   * Atomically deletes a job and appends its dead letter to `into`. Returns undefined if the job
   * does not exist.
   */
  deadLetter(
    offset: Offset,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}
