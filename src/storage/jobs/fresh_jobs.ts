import type { Job } from "../contract.ts";
import { type BorrowedMessage, type Offset, ownedMessage, recordSize } from "../record.ts";

const MOST_JOBS = 64;
const MOST_BYTES = 64 * 1024;

/**
 * Keeps the newest jobs of a queue for the short time between their commit and their delivery. A
 * job for an idle worker then needs no read from the database.
 */
export class FreshJobs {
  /** The offsets are consecutive, and no job has been delivered or removed yet. */
  #jobs: Job[] = [];
  #bytes = 0;
  /**
   * The highest offset of a job that was already delivered or removed. Jobs up to this offset are
   * not cached, because they may have changed since they were stored.
   */
  #touched: Offset = 0;

  add(offset: Offset, message: BorrowedMessage): void {
    if (offset <= this.#touched) return;
    if (this.#jobs.at(-1)?.offset !== offset - 1) this.#clear();
    const bytes = this.#bytes + recordSize(message);
    if (this.#jobs.length >= MOST_JOBS || bytes > MOST_BYTES) return;
    this.#bytes = bytes;
    const never = { attempts: 0, firstDelivered: 0n, lastDelivered: 0n };
    this.#jobs.push({ offset, message: ownedMessage(message), ...never });
  }

  /**
   * Empties the cache and returns its jobs, if the first cached job has the offset `from`.
   * Otherwise returns undefined and changes nothing.
   */
  take(from: Offset): readonly Job[] | undefined {
    const jobs = this.#jobs;
    if (jobs[0]?.offset !== from) return undefined;
    this.#clear();
    return jobs;
  }

  /**
   * Records that the queue job at `offset` was delivered or removed, so that this cache of new jobs
   * never returns an outdated copy of it.
   */
  touch(offset: Offset): void {
    this.#touched = Math.max(this.#touched, offset);
    if (this.#jobs.length > 0 && this.#jobs[0].offset <= offset) this.#clear();
  }

  #clear(): void {
    this.#jobs = [];
    this.#bytes = 0;
  }
}
