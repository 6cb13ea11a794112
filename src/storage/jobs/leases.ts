import type { Nanoseconds } from "../../platform/time/clock.ts";
import type {
  AppendStore,
  Backoff,
  Job,
  JobSketch,
  Lease,
  Offer,
  Priority,
  QueueStore,
} from "../contract.ts";
import type { BorrowedMessage, Message, Offset, StoredRecord } from "../record.ts";
import { type ReturnedJob, ReturnedJobs } from "./returned_jobs.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { JobRows } from "./rows.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { type JobBuffer, JobReads, READ_BYTES } from "./reads.ts";

export type { JobRows };

/**
 * The number of jobs per read when searching for jobs that are too old or have no attempts left. It
 * limits how many payloads are in memory at once.
 */
const OVERDUE_READ_JOBS = 32;

/** The estimated memory of the state of one job that is leased or waits for a retry, in bytes. */
const JOB_STATE_BYTES = 150;

/**
 * The state of a job that is unavailable to other workers. There are three cases:
 *
 * - A worker has the job (`delivering` or `leased`).
 * - The job has no delivery attempts left (`spent`).
 * - The job is being removed (`moving`).
 */
interface LeaseState {
  readonly epoch: number;
  state: "delivering" | "leased" | "spent" | "moving";
  attempts: number;
  /**
   * The time when this delivery was counted as an attempt, or 0n if it has not been counted yet. A
   * job's last attempt is not always written to storage when it is counted. The broker then takes
   * the time of that attempt from this field when it dead-letters the job.
   */
  countedAt: Nanoseconds;
  /** Resolves when the job's current write has finished, whether it succeeded or failed. */
  writing: Promise<void> | undefined;
}

function moving(epoch: number): LeaseState {
  return {
    epoch,
    state: "moving",
    attempts: 0,
    countedAt: 0n,
    writing: undefined,
  };
}

/**
 * Tracks which jobs of a work queue are being delivered, and chooses the next job. This state is
 * kept in memory only, so every job is available again after a restart. The diagram shows
 * the states of a job. Each arrow is labelled with the method that changes the state.
 *
 * ```
 *            offer               lease (counts an attempt)      resolve
 * available -------> delivering -------------------------> leased ------> deleted
 *     ^                  |  resolve -> deleted                |
 *     +---- release -----+------------------------------------+
 *                        +-- release, no attempt left --> spent --deadLetter--> deleted
 * ```
 *
 * `offer` chooses a job for a worker, and `lease` records that the worker has received it.
 * `resolve` completes the job, and `release` requeues it. A `spent` job has no attempts left.
 *
 * Operations on one job run one at a time. An operation waits for the job's running write and then
 * checks the state again. A failed write leaves the state unchanged. The caller manages the
 * workers, the Delivery IDs and message expiry at delivery.
 */
export class QueueLeases<Rows extends JobRows = JobRows> implements QueueStore {
  readonly kind = "queue";
  readonly channel: string;

  #out = new TurnoverMap<Offset, LeaseState>();
  #returned = new ReturnedJobs();
  /**
   * The offset at which the search for the next job to deliver continues. Every job below this
   * offset is being delivered, was requeued, has no attempts left, is skipped or was deleted.
   */
  #scanFrom: Offset = 0;
  #epoch = 0;
  #maxAttempts = Infinity;
  #isSkipped: ((message: Message) => boolean) | undefined;
  #backoff: Backoff = { kind: "none" };
  readonly #scans = new Serial();
  /**
   * The number of queue jobs that are being deleted from storage right now. The store's job count
   * may or may not still include them.
   */
  #leaving = 0;
  readonly #reads: JobReads;
  #available: (() => void) | undefined;

  constructor(readonly rows: Rows) {
    this.channel = rows.channel;
    this.#reads = new JobReads(rows);
  }

  next(): Offset {
    return this.rows.next();
  }
  floor(): Offset {
    return this.rows.floor();
  }
  bytes(): number {
    return this.rows.bytes();
  }
  memoryBytes(): number {
    return this.#reads.bytes + (this.#out.size + this.#returned.size) * JOB_STATE_BYTES;
  }
  depth(): number {
    return this.rows.depth();
  }
  setMaxBytes(bytes: number | undefined): void {
    this.rows.setMaxBytes(bytes);
  }
  expectRoom(isExpected: boolean): void {
    this.rows.expectRoom?.(isExpected);
  }
  setBackoff(backoff: Backoff): void {
    this.#backoff = backoff;
  }
  setMaxAttempts(attempts: number): void {
    if (attempts > this.#maxAttempts) this.#scanFrom = 0;
    this.#maxAttempts = attempts;
  }
  skip(isSkipped?: (message: Message) => boolean, from: Offset = 0): void {
    this.#isSkipped = isSkipped;
    this.#scanFrom = from;
    this.#available?.();
  }
  nextRetryAt(): number {
    return this.#returned.nextReadyAt;
  }
  onAvailable(listener: () => void): void {
    this.#available = listener;
  }
  stored(offset: Offset, message: BorrowedMessage): void {
    this.#reads.fresh.add(offset, message);
  }
  held(clientId: string, packetId: number): Promise<Message | undefined> {
    return this.rows.held(clientId, packetId);
  }
  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean> {
    return this.rows.abandonHold(clientId, packetId, priority);
  }

  /** Calls run one at a time, so that two calls never choose the same job. */
  offer(now: number): Promise<Offer | undefined> {
    return this.#scans.run(async () => {
      // Yield once, so that jobs released by the currently running code can be offered.
      await Promise.resolve();
      return await this.#offerOne(now);
    });
  }

  offerBuffered(now: number): Offer | undefined {
    if (!this.#scans.idle || this.#returned.lowestReady(now) !== undefined) return undefined;
    const buffer = this.#reads.buffered(this.#scanFrom);
    return buffer && this.#chooseOf(buffer, now);
  }

  async #offerOne(now: number): Promise<Offer | undefined> {
    for (;;) {
      const returned = this.#returned.lowestReady(now);
      const known = this.#out.size - this.#leaving + this.#returned.size;
      const everyJobIsKnown = this.rows.depth() <= known || this.#scanFrom >= this.rows.next();
      if (returned === undefined && everyJobIsKnown) return undefined;
      const below = returned !== undefined && returned.offset < this.#scanFrom;
      const read = below
        ? await this.#reads.one(returned.offset)
        : await this.#reads.from(this.#scanFrom);
      const found = read.jobs.length > read.at;
      const reached = below ? found && read.jobs[0].offset === returned.offset : found;
      // There is no `await` between choosing the job and returning it.
      const offer = this.#chooseOf(read, now);
      if (below) this.#reads.close(read);
      if (offer !== undefined) return offer;
      if (reached) continue;
      if (returned === undefined) return undefined;
      // Another program has deleted the job's row, so forget the job.
      this.#returned.remove(returned.offset);
    }
  }

  /** Returns undefined if no job in the buffer is available, or if the buffer is out of date. */
  #chooseOf(read: JobBuffer, now: number): Offer | undefined {
    while (read.at < read.jobs.length) {
      const job = read.jobs[read.at];
      if (read.ended.has(job.offset)) {
        this.#reads.close(read);
        return undefined;
      }
      const offer = this.#choose(job, read.from, now);
      read.at++;
      read.from = job.offset + 1;
      if (offer !== undefined) return offer;
    }
    return undefined;
  }

  /**
   * Returns undefined if the job is already being delivered, waits for its retry delay, or has no
   * attempts left.
   * @param readFrom the start offset of the read that found the job
   */
  #choose(job: Job, readFrom: Offset, now: number): Offer | undefined {
    const { offset } = job;
    // If `#scanFrom` was lowered during the read, keep it: the jobs in between have not been
    // examined.
    if (readFrom <= this.#scanFrom && this.#scanFrom <= offset) this.#scanFrom = offset + 1;
    if (this.#out.has(offset)) return undefined;
    this.#reads.fresh.touch(offset);
    const { attempts } = job;
    let returned: ReturnedJob | undefined;
    if (this.#returned.has(offset)) {
      returned = this.#returned.lowestReady(now);
      if (returned === undefined || returned.offset !== offset) return undefined;
      this.#returned.remove(offset);
    }
    if (attempts >= this.#maxAttempts || this.#isSkipped?.(job.message)) return undefined;
    const epoch = ++this.#epoch;
    this.#out.set(offset, {
      epoch,
      state: "delivering",
      attempts,
      countedAt: 0n,
      writing: undefined,
    });
    const offer = { offset, epoch, message: job.message, attempt: attempts + 1 };
    if (returned === undefined) return offer;
    const { redelivered, suspicion } = returned;
    return { ...offer, ...redelivered && { redelivered }, ...suspicion && { suspicion } };
  }

  lease(lease: Lease, at: Nanoseconds): Promise<boolean> {
    return this.#whenIdle(lease, async (out) => {
      if (out === undefined || out.state === "spent") return false;
      if (out.state === "leased") return true;
      const attempts = out.attempts + 1;
      await this.#write(out, () => this.rows.recordAttempt(lease.offset, attempts, at), () => {
        out.attempts = attempts;
        out.countedAt = at;
        out.state = "leased";
      });
      return true;
    });
  }

  resolve(lease: Lease): Promise<boolean> {
    return this.#whenIdle(lease, async (out) => {
      if (out === undefined || out.state === "spent") return false;
      const { offset } = lease;
      this.#leaving++;
      const remove = (): Promise<unknown> => this.rows.finish?.(offset) ?? this.rows.remove(offset);
      await this.#write(out, remove, () => {
        this.#leaving--;
        this.#end(offset);
      }, () => this.#leaving--);
      return true;
    });
  }

  /**
   * Ends a delivery that the worker did not complete, and requeues the job. The retry delay counts
   * from the time `options.gapFrom`. Pass -Infinity there for no delay, for example if the job was
   * never sent.
   *
   * If the job has no attempts left, this method does not requeue it and writes nothing. If the
   * final attempt is not stored yet, it is stored only when the job is successfully dead-lettered.
   */
  release(
    lease: Lease,
    options: Parameters<QueueStore["release"]>[1],
  ): Promise<"available" | "spent" | "stale"> {
    return this.#whenIdle(lease, async (out) => {
      if (out === undefined) return "stale";
      if (out.state === "spent") return "spent";
      const counts = options.spend && out.state === "delivering";
      const refunds = options.refund === true && out.state === "leased";
      const attempts = out.attempts + Number(counts) - Number(refunds);
      if (attempts >= this.#maxAttempts) {
        out.state = "spent";
        out.attempts = attempts;
        if (counts) out.countedAt = options.at;
        return "spent";
      }
      const { offset } = lease;
      const giveBack = () => {
        this.#end(offset);
        const { gapFrom, redelivered, suspicion } = options;
        this.#giveBack({ offset, readyAt: gapFrom + this.#gap(attempts), redelivered, suspicion });
      };
      const at = attempts === 0 ? 0n : options.at;
      if (!counts && !refunds) giveBack();
      else await this.#write(out, () => this.rows.recordAttempt(offset, attempts, at), giveBack);
      return "available";
    });
  }

  worst(max: number): Promise<readonly JobSketch[]> {
    return this.rows.worst(max);
  }

  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]> {
    return this.rows.read(from, max, maxBytes);
  }

  job(lease: Lease): Promise<Job | undefined> {
    return this.#whenIdle(lease, async (out) => out && await this.#stored(lease.offset, out));
  }

  async overdue(before: Nanoseconds, max: number): Promise<readonly Job[]> {
    const found: Job[] = [];
    const pageSize = Math.min(max, OVERDUE_READ_JOBS);
    for (let from = 0; found.length < max;) {
      const watch = this.#reads.open(from);
      let jobs: readonly Job[];
      try {
        jobs = await this.rows.overdue(before, this.#maxAttempts, from, pageSize);
      } finally {
        this.#reads.close(watch);
      }
      for (const job of jobs) {
        // Spent jobs are added below, together with their last attempt, which is not stored yet.
        if (!this.#out.has(job.offset) && !watch.ended.has(job.offset)) found.push(job);
      }
      if (jobs.length < pageSize) break;
      from = jobs[jobs.length - 1].offset + 1;
    }
    for (const [offset, out] of [...this.#out]) {
      if (out.state !== "spent" || out.writing !== undefined) continue;
      const job = await this.#stored(offset, out);
      if (job !== undefined && this.#out.get(offset) === out) found.push(job);
    }
    found.sort((a, b) => a.offset - b.offset);
    return found.slice(0, max);
  }

  deadLetter(
    offset: Offset,
    lease: Lease | undefined,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined> {
    return this.#takeOut(offset, lease, () => this.rows.deadLetter(offset, deadLetter, into));
  }

  async discard(offset: Offset): Promise<boolean> {
    return await this.#takeOut(offset, undefined, () => this.rows.remove(offset)) ?? false;
  }

  /**
   * Removes a job from the queue by running the storage callback `write`, and returns the
   * callback's result.
   *
   * Writes nothing and returns undefined in two cases:
   * - `lease` is given, but that delivery has already ended.
   * - `lease` is undefined, but a worker has the job.
   *
   * @param lease identifies the job's current delivery
   */
  #takeOut<T>(
    offset: Offset,
    lease: Lease | undefined,
    write: () => Promise<T>,
  ): Promise<T | undefined> {
    return this.#whenIdle({ offset }, async (out) => {
      if (lease !== undefined ? out?.epoch !== lease.epoch : out && out.state !== "spent") {
        return undefined;
      }
      const nobodys = out === undefined;
      const returned = this.#returned.remove(offset);
      if (out === undefined) {
        out = moving(++this.#epoch);
        this.#out.set(offset, out);
      }
      this.#leaving++;
      return await this.#write(
        out,
        write,
        () => {
          this.#leaving--;
          this.#end(offset);
        },
        () => {
          this.#leaving--;
          if (!nobodys) return;
          // A scan may have skipped the job during the failed write, so make it visible again.
          this.#forget(offset);
          if (returned !== undefined) this.#giveBack(returned);
        },
      );
    });
  }

  /**
   * Runs `operation` as soon as no write of the job is running, with no `await` after that test. It
   * gets the job's state, or undefined if there is none or the delivery `epoch` has ended.
   */
  #whenIdle<T>(
    job: { readonly offset: Offset; readonly epoch?: number },
    operation: (out: LeaseState | undefined) => Promise<T>,
  ): Promise<T> {
    const state = this.#out.get(job.offset);
    const out = job.epoch === undefined || job.epoch === state?.epoch ? state : undefined;
    return out?.writing?.then(() => this.#whenIdle(job, operation)) ?? operation(out);
  }

  /**
   * Runs a storage write for a job, and makes other operations on that job wait until the write
   * ends. The callback `done` or `failed` updates the job's state before those operations resume.
   */
  async #write<T>(
    out: LeaseState,
    write: () => Promise<T>,
    done: () => void,
    failed?: () => void,
  ): Promise<T> {
    let ended!: () => void;
    out.writing = new Promise((resolve) => ended = resolve);
    try {
      const result = await write();
      done();
      return result;
    } catch (error) {
      failed?.();
      throw error;
    } finally {
      out.writing = undefined;
      ended();
    }
  }

  async #stored(offset: Offset, out: LeaseState): Promise<Job | undefined> {
    const [job] = await this.rows.read(offset, 1, READ_BYTES);
    if (job === undefined || job.offset !== offset) return undefined;
    if (out.state !== "spent" || job.attempts === out.attempts) return job;
    const { countedAt, attempts } = out;
    const firstDelivered = job.firstDelivered === 0n ? countedAt : job.firstDelivered;
    return { ...job, attempts, firstDelivered, lastDelivered: countedAt };
  }

  #end(offset: Offset): void {
    this.#out.delete(offset);
    this.#reads.changed(offset);
  }

  #forget(offset: Offset): void {
    this.#end(offset);
    if (offset < this.#scanFrom) this.#scanFrom = offset;
    this.#available?.();
  }

  #giveBack(job: ReturnedJob): void {
    const givenUp = this.#returned.add(job);
    if (givenUp !== undefined) this.#forget(givenUp.offset);
    this.#available?.();
  }

  /** Returns the retry delay in milliseconds after `attempts` delivery attempts. */
  #gap(attempts: number): number {
    if (attempts === 0) return 0;
    switch (this.#backoff.kind) {
      case "none":
        return 0;
      case "linear":
        return this.#backoff.baseMs * attempts;
      case "exponential":
        return Math.min(
          this.#backoff.baseMs * 2 ** (attempts - 1),
          this.#backoff.mostMs ?? Infinity,
        );
    }
  }
}
