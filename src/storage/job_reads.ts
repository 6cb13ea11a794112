import type { Job } from "./contract.ts";
import { FreshJobs } from "./fresh_jobs.ts";
import type { JobRows } from "./job_rows.ts";
import { type Offset, recordSize } from "./record.ts";

/** The limits of one read of jobs, in jobs and in bytes. */
const READ_JOBS = 256;
export const READ_BYTES = 64 * 1024;

/**
 * The next buffer is read in advance only if the current one has this many jobs. A shorter buffer
 * means that few jobs wait, or that the jobs are large.
 */
const BACKLOG_JOBS = 16;

/** The result of one read of jobs from storage. */
export interface JobBuffer {
  jobs: readonly Job[];
  /** The index of the next job to consider for delivery. */
  at: number;
  /** The offset at which the unused part of the buffer begins. */
  from: Offset;
  /** The offset after the buffer's last job. It is Infinity until the read has finished. */
  end: Offset;
  /**
   * The offsets of the jobs that were finished, removed or requeued since the read began. The
   * buffer's copies of these jobs may be out of date, and must not be delivered.
   */
  readonly ended: Set<Offset>;
}

/**
 * Reads the jobs of one queue in advance, so that a delivery seldom waits for the database. While
 * one buffer is being delivered, the next buffer is read. The class does not choose jobs.
 */
export class JobReads {
  readonly fresh = new FreshJobs();
  /** The buffers that are told when a job changes. */
  readonly #open = new Set<JobBuffer>();
  #current: JobBuffer | undefined;
  /** The read of the jobs that follow the current buffer. It resolves to false if it has failed. */
  #following: { readonly buffer: JobBuffer; readonly filled: Promise<boolean> } | undefined;

  constructor(private readonly rows: JobRows) {}

  /** The size of the jobs in all open buffers, in bytes. */
  get bytes(): number {
    const jobs = this.#open.values().flatMap(({ jobs }) => jobs);
    return jobs.reduce((sum, { message }) => sum + recordSize(message), 0);
  }

  /** Creates an empty buffer that collects the changed jobs from the offset `from`, until `close`. */
  open(from: Offset): JobBuffer {
    const buffer = { jobs: [], at: 0, from, end: Infinity, ended: new Set<Offset>() };
    this.#open.add(buffer);
    return buffer;
  }

  close(buffer: JobBuffer): void {
    this.#open.delete(buffer);
    if (buffer === this.#current) this.#current = undefined;
  }

  /** Notes that the job at `offset` was finished, removed or requeued. */
  changed(offset: Offset): void {
    this.fresh.touch(offset);
    for (const { from, end, ended } of this.#open) {
      if (from <= offset && offset < end) ended.add(offset);
    }
  }

  /** Reads the first job at or after `offset`. The caller must close the buffer. */
  async one(offset: Offset): Promise<JobBuffer> {
    const buffer = this.open(offset);
    await this.#fill(buffer, 1);
    return buffer;
  }

  /** Returns the current buffer if it has unused jobs that begin at the offset `from`. */
  buffered(from: Offset): JobBuffer | undefined {
    const current = this.#current;
    if (current?.from !== from || current.at >= current.jobs.length) return undefined;
    const backlog = current.jobs.length >= BACKLOG_JOBS && current.end < this.rows.next();
    if (backlog && this.#following === undefined) this.#readFollowing(current.end);
    return current;
  }

  /**
   * Returns a buffer of the jobs from the offset `from`, and reads it if necessary. Only one call may
   * run at a time.
   */
  async from(from: Offset): Promise<JobBuffer> {
    const buffered = this.buffered(from);
    if (buffered !== undefined) return buffered;
    if (this.#current !== undefined) this.close(this.#current);
    const following = this.#following;
    this.#following = undefined;
    if (following !== undefined) {
      const { buffer, filled } = following;
      // An empty buffer is read again, because jobs may have been stored since.
      if (buffer.from === from && await filled && buffer.jobs.length > 0) {
        return this.#current = buffer;
      }
      this.close(buffer);
    }
    const buffer = this.open(from);
    await this.#fill(buffer, READ_JOBS);
    return this.#current = buffer;
  }

  #readFollowing(from: Offset): void {
    const buffer = this.open(from);
    // After a failure, `from` repeats the read and passes the error to its caller.
    const filled = this.#fill(buffer, READ_JOBS).then(() => true, () => false);
    this.#following = { buffer, filled };
  }

  async #fill(buffer: JobBuffer, max: number): Promise<void> {
    const { from } = buffer;
    try {
      buffer.jobs = this.fresh.take(from) ?? await this.rows.read(from, max, READ_BYTES);
    } catch (error) {
      this.close(buffer);
      throw error;
    }
    buffer.end = (buffer.jobs.at(-1)?.offset ?? from - 1) + 1;
  }
}
