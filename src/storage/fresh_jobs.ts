import type { Job } from "./contract.ts";
import { type Message, type Offset, ownedMessage, recordSize } from "./record.ts";

/** The limits of the new jobs that one queue keeps in memory, in jobs and in bytes. */
const MOST_JOBS = 64;
const MOST_BYTES = 64 * 1024;

/**
 * Keeps the newest jobs of a queue for the short time between their commit and their delivery. A
 * job for an idle worker then needs no read from the database.
 */
export class FreshJobs {
  /** Jobs with consecutive offsets, none of which has been delivered or removed. */
  #jobs: Job[] = [];
  #bytes = 0;
  /** The highest offset of a job that may have changed since its commit. */
  #touched: Offset = 0;

  add(offset: Offset, message: Message): void {
    if (offset <= this.#touched) return;
    if (this.#jobs.at(-1)?.offset !== offset - 1) this.#clear();
    const bytes = this.#bytes + recordSize(message);
    if (this.#jobs.length >= MOST_JOBS || bytes > MOST_BYTES) return;
    this.#bytes = bytes;
    const never = { attempts: 0, firstDelivered: 0n, lastDelivered: 0n };
    this.#jobs.push({ offset, message: ownedMessage(message), ...never });
  }

  /** Removes and returns all jobs if the first one has the offset `from`. */
  take(from: Offset): readonly Job[] | undefined {
    const jobs = this.#jobs;
    if (jobs[0]?.offset !== from) return undefined;
    this.#clear();
    return jobs;
  }

  /** Notes that the job at `offset` was delivered or removed, so that no old copy of it is used. */
  touch(offset: Offset): void {
    this.#touched = Math.max(this.#touched, offset);
    if (this.#jobs.length > 0 && this.#jobs[0].offset <= offset) this.#clear();
  }

  #clear(): void {
    this.#jobs = [];
    this.#bytes = 0;
  }
}
