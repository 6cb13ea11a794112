import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { AppendStore, Job, JobSketch, RecordStore } from "../contract.ts";
import type { Message, Offset, StoredRecord } from "../record.ts";

/**
 * Stores the jobs of a work queue. It does not track which jobs are being delivered; that state is
 * kept in memory. Each write is atomic. When storage is full, a write may use reserved space.
 *
 * Completing a job is a single deletion. No record of the lowest stored offset has to be updated,
 * as it would in a log. A queue needs no such record, because jobs are removed in any order and no
 * consumer reads them by offset.
 */
export interface JobRows extends RecordStore {
  bytes(): number;
  depth(): number;
  setMaxBytes(bytes: number | undefined): void;
  expectRoom?(isExpected: boolean): void;
  /**
   * Reads up to `max` jobs and about `maxBytes` bytes in offset order, starting at `from`. It
   * returns at least one job if there is one.
   */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Finds the jobs that were received before `before`, or that have at least `spentAttempts`
   * delivery attempts. It returns up to `max` of them in offset order, starting at `from`. A job
   * without a timestamp is never too old. A `before` of `0n` means no age limit.
   */
  overdue(
    before: Nanoseconds,
    spentAttempts: number,
    from: Offset,
    max: number,
  ): Promise<readonly Job[]>;
  /**
   * Returns up to `max` jobs with the most delivery attempts. Jobs with equal attempts are ordered
   * by offset.
   */
  worst(max: number): Promise<readonly JobSketch[]>;
  /**
   * Stores a job's number of delivery attempts, and `at` as its last delivery time. If the job has
   * no first delivery time yet, `at` is stored as that too. With no attempts, `at` is 0n and clears both.
   */
  recordAttempt(offset: Offset, attempts: number, at: Nanoseconds): Promise<void>;
  /** Returns false if the job did not exist. */
  remove(offset: Offset): Promise<boolean>;
  /** Unlike `remove`, this may batch several deletions into one write. */
  finish?(offset: Offset): Promise<void>;
  /**
   * Moves a job to the dead-letter channel `into`, atomically. Returns undefined if the job does
   * not exist.
   */
  deadLetter(
    offset: Offset,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}
