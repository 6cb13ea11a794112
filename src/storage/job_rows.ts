import type { Nanoseconds } from "../platform/clock.ts";
import type { AppendStore, Job, JobSketch, RecordStore } from "./contract.ts";
import type { Message, Offset, StoredRecord } from "./record.ts";

/**
 * The stored half of a queue: what a provider keeps, and nothing about who holds a job. Every
 * call that writes is one transaction and may use the reserve.
 *
 * The floor of a queue stays where it is: jobs leave in any order and nothing reads them by offset,
 * so a resolution is one deletion and writes no counter row.
 */
export interface JobRows extends RecordStore {
  bytes(): number;
  depth(): number;
  setMaxBytes(bytes: number | undefined): void;
  /** Jobs from `from` on, inclusive, ascending: at most `max` and about `maxBytes`, always one if there is one. */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Jobs from `from` on, ascending, at most `max`: received before `before` (unset times are never too
   * old; `0n` finds none), or with at least `spentAttempts` attempts made.
   */
  overdue(
    before: Nanoseconds,
    spentAttempts: number,
    from: Offset,
    max: number,
  ): Promise<readonly Job[]>;
  /** As `QueueStore.worst`. */
  worst(max: number): Promise<readonly JobSketch[]>;
  /** Rewrites a job's delivery history. `firstDelivered` is kept where the job has one already. */
  recordAttempt(offset: Offset, attempts: number, at: Nanoseconds): Promise<void>;
  /** Deletes a job; bytes and depth go down with it. False: it was gone already. */
  remove(offset: Offset): Promise<boolean>;
  /** Undefined when there is no such job. */
  deadLetter(
    offset: Offset,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}
