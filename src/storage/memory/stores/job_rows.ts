import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import { type AppendStore, type Job, type JobSketch, StorageFailure } from "../../contract.ts";
import { FirstFew } from "../../../platform/first_few.ts";
import { JobAges, type JobSummary, SUMMARY_JOBS } from "../../index/job_ages.ts";
import { NEVER } from "../../index/value_summary.ts";
import type { JobRows } from "../../jobs/leases.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../record.ts";
import { MemoryAppendStore } from "./append_store.ts";
import { MemoryStore, overBound } from "./memory_store.ts";
import { RecordList } from "./record_list.ts";
import type { ChannelSnapshot } from "../state.ts";
import { ENTRIES_A_TURN, nextTurn } from "./scan_pause.ts";

/** Stores the jobs of one queue. It does not track which jobs are being delivered. */
export class MemoryJobRows extends MemoryStore implements JobRows {
  #jobs = new RecordList<Job>();
  readonly ages = new JobAges((from, end) => this.#summarize(from, end));
  /** The number of jobs summarized since the last yield to the event loop. */
  #summarized = 0;
  #bytes = 0;
  #maxBytes: number | undefined;

  bytes(): number {
    return this.#bytes;
  }

  depth(): number {
    return this.#jobs.length;
  }

  setMaxBytes(bytes: number | undefined): void {
    this.#maxBytes = bytes;
  }

  refusal(bytes: number, pending: number): StorageFailure | undefined {
    if (this.#maxBytes === undefined || this.#bytes + pending + bytes <= this.#maxBytes) {
      return undefined;
    }
    return overBound(this.channel, this.#maxBytes);
  }

  growth(_message: BorrowedMessage, bytes: number): number {
    return bytes;
  }

  put(message: BorrowedMessage, bytes: number): StoredRecord {
    const job = {
      offset: this.nextOffset++,
      message: ownedMessage(message),
      attempts: 0,
      firstDelivered: 0n,
      lastDelivered: 0n,
    };
    this.#jobs.push(job);
    this.count.track(message);
    this.#bytes += bytes;
    return job;
  }

  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]> {
    const jobs: Job[] = [];
    let bytes = 0;
    this.#jobs.walk(from, (job) => {
      bytes += recordSize(job.message);
      if (bytes > maxBytes && jobs.length > 0) return false;
      jobs.push(job);
      return jobs.length < max;
    });
    return Promise.resolve(jobs);
  }

  overdue(
    before: Nanoseconds,
    spentAttempts: number,
    from: Offset,
    max: number,
  ): Promise<readonly Job[]> {
    return this.ages.overdue({ before, spentAttempts, from, max }, (from, end, max) => {
      const isOverdue = (job: Job) => receivedAt(job) < before || job.attempts >= spentAttempts;
      return Promise.resolve(this.#stretch(from, end).filter(isOverdue).slice(0, max));
    });
  }

  async #summarize(from: Offset, end: Offset): Promise<JobSummary> {
    const jobs = this.#stretch(from, end);
    if ((this.#summarized += jobs.length) >= ENTRIES_A_TURN && jobs.length === SUMMARY_JOBS) {
      this.#summarized = 0;
      await nextTurn();
    }
    return {
      count: jobs.length,
      last: jobs.at(-1)?.offset ?? 0,
      oldest: jobs.map(receivedAt).reduce((a, b) => a < b ? a : b, NEVER),
      mostAttempts: Math.max(0, ...jobs.map(({ attempts }) => attempts)),
    };
  }

  #stretch(from: Offset, end: Offset): Job[] {
    const jobs: Job[] = [];
    this.#jobs.walk(from, (job) => job.offset < end && jobs.push(job) < SUMMARY_JOBS);
    return jobs;
  }

  async worst(max: number): Promise<readonly JobSketch[]> {
    const worst = new FirstFew<Job>(max, (a, b) => b.attempts - a.attempts || a.offset - b.offset);
    for (let from = 0;;) {
      let looked = 0;
      this.#jobs.walk(from, (job) => {
        from = job.offset + 1;
        worst.add(job);
        return ++looked < ENTRIES_A_TURN;
      });
      if (looked < ENTRIES_A_TURN) break;
      await nextTurn();
    }
    return worst.values().map(({ offset, message, attempts, lastDelivered }) => ({
      offset,
      topic: message.topic,
      storedAt: message.timestamp,
      attempts,
      lastDelivered,
    }));
  }

  recordAttempt(offset: Offset, attempts: number, at: Nanoseconds): Promise<void> {
    const job = this.#jobs.get(offset);
    if (job !== undefined) {
      const firstDelivered = job.firstDelivered === 0n || attempts === 0 ? at : job.firstDelivered;
      this.#jobs.replace({ ...job, attempts, firstDelivered, lastDelivered: at });
      this.ages.changed(offset);
    }
    return Promise.resolve();
  }

  remove(offset: Offset): Promise<boolean> {
    const job = this.#jobs.remove(offset);
    if (job !== undefined) {
      const bytes = recordSize(job.message);
      this.#bytes -= bytes;
      this.count.adjust(-bytes);
      this.count.track(undefined, job.message);
      this.ages.changed(offset);
    }
    return Promise.resolve(job !== undefined);
  }

  /** Moves a job to its dead-letter channel in one synchronous step. */
  deadLetter(
    offset: Offset,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined> {
    if (!(into instanceof MemoryAppendStore) || into.count !== this.count) {
      const message = `${into.channel} is not kept by the provider of queue ${this.channel}`;
      return Promise.reject(new StorageFailure("failed", message));
    }
    const job = this.#jobs.remove(offset);
    if (job === undefined) return Promise.resolve(undefined);
    const freed = recordSize(job.message);
    const bytes = recordSize(deadLetter);
    this.#bytes -= freed;
    this.count.adjust(bytes - freed);
    this.count.track(undefined, job.message);
    this.ages.changed(offset);
    return Promise.resolve(into.put(deadLetter, bytes));
  }

  copy(): ChannelSnapshot {
    return {
      name: this.channel,
      kind: "queue",
      next: this.nextOffset,
      floor: this.floorOffset,
      records: [],
      jobs: this.#jobs.toArray(),
      positions: [],
      holds: this.holds(),
    };
  }

  override restore(state: ChannelSnapshot): void {
    super.restore(state);
    let bytes = 0;
    for (const job of state.jobs) {
      this.#jobs.push({ ...job, message: ownedMessage(job.message) });
      bytes += recordSize(job.message);
      this.count.track(job.message);
    }
    this.count.adjust(bytes);
    this.#bytes = bytes;
  }
}

function receivedAt({ message: { timestamp } }: Job): Nanoseconds {
  return timestamp === 0n ? NEVER : adjustForClockStep(timestamp);
}
