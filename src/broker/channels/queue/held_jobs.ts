import type { Clock } from "../../../platform/time/clock.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import type { Offer } from "../../../storage/contract.ts";
import { JobLoad } from "./job_load.ts";
import type { Blame } from "./suspicion.ts";
import type { Worker } from "./worker.ts";

/**
 * A batch of jobs that were sent to one client in a row. The batch ends when the client responds to
 * any job.
 */
interface JobBatch {
  /**
   * The time at which the worker last responded to a job of this batch, in ms on the monotonic
   * clock.
   */
  answeredAt: number;
}

/**
 * The lease begins when the job is sent. It ends when the worker responds, the visibility timeout
 * runs out, or the connection closes.
 */
export class LeasedJob {
  acknowledged = false;
  /**
   * True if this delivery of the job counts as an attempt, but the attempt is not written to
   * storage yet.
   */
  uncounted = false;
  /** The timer that writes this attempt to storage. Undefined if the write is not delayed. */
  counting: Timer | undefined;
  /** Set if the worker's connection has ended, and this job may have been the cause. */
  blame: Blame | undefined;
  /** True if it was sent as soon as its worker had finished another job. */
  followsAck = false;
  /** True while a transaction commits the job's acknowledgement. The job cannot time out then. */
  pinned = false;
  /** The time at which the visibility timeout began. It is Infinity until then. */
  startedAt = Infinity;
  /**
   * The last time at which the worker made progress that concerns this job. Progress is a response
   * to this job, or to an earlier job that has since finished.
   */
  progressAt = -Infinity;
  /** The time at which the worker last asked for more time for this job (the `extend` response). */
  extendedAt = -Infinity;
  /**
   * True if the worker uses prefetch, so this job may wait in the client while the client works on
   * other jobs. That wait must not make the job time out. So the timeout restarts whenever the
   * client answers a job that was sent before this one or together with it.
   */
  prefetched = false;
  batch!: JobBatch;
  /** The previous job in the worker's linked list of jobs (`HeldJobs`). */
  older: LeasedJob | undefined;
  newer: LeasedJob | undefined;
  /**
   * The previous job in the connection's list of unfinished jobs (`JobOrder`). `after` is the next
   * job. Both can belong to other queues.
   */
  before: LeasedJob | undefined;
  after: LeasedJob | undefined;

  /**
   * @param deliveryId the random id of this delivery, which is sent as Correlation Data
   * @param offeredAt the time at which the job was sent, in ms on the monotonic clock
   */
  constructor(
    readonly offer: Offer,
    readonly deliveryId: string,
    readonly worker: Worker,
    readonly offeredAt: number,
  ) {}
}

export interface LeaseTerms {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly timeoutMs: number;
  timedOut(job: LeasedJob): void;
  /** Called when a worker that waited for its connection's `JobLoad` may take a job again. */
  admitted(worker: Worker): void;
}

/**
 * Lists the unfinished jobs of one connection in the order in which they were sent. The list covers
 * all queues, because a single-threaded client works on one job at a time.
 *
 * The order decides when the timeout of a prefetched job restarts. Suppose that a client holds job
 * A and then gets job B:
 * - An answer to A restarts the timeout of B, because B had to wait for A.
 * - An answer to B does not restart the timeout of A, so a forgotten job still times out.
 *
 * There is one exception. Jobs that were sent with no answer from the client in between form a
 * batch. An answer to any job of a batch restarts the timeouts of the whole batch.
 */
export class JobOrder {
  #first: LeasedJob | undefined;
  #last: LeasedJob | undefined;
  #batch: JobBatch | undefined;

  constructor(readonly load = new JobLoad()) {}

  add(job: LeasedJob): void {
    job.batch = this.#batch ??= { answeredAt: -Infinity };
    job.before = this.#last;
    if (this.#last === undefined) this.#first = job;
    else this.#last.after = job;
    this.#last = job;
  }

  remove(job: LeasedJob): void {
    const { before, after } = job;
    if (before === undefined) this.#first = after;
    else before.after = after;
    if (after === undefined) this.#last = before;
    else {
      after.before = before;
      after.progressAt = Math.max(after.progressAt, job.progressAt);
    }
    job.before = job.after = undefined;
  }

  progressed(job: LeasedJob, now: number): void {
    job.extendedAt = job.progressAt = job.batch.answeredAt = now;
    this.#batch = undefined;
  }

  /**
   * Yields each unfinished job of one worker (`held`), paired with the start time of the job's
   * visibility timeout. If the timeout was restarted, the latest start is used.
   */
  *timeoutStarts(held: HeldJobs): Iterable<readonly [LeasedJob, number]> {
    let progressAt = -Infinity;
    let wanted = held.oldest;
    for (let job = this.#first; job !== undefined && wanted !== undefined; job = job.after) {
      progressAt = Math.max(progressAt, job.progressAt, job.batch.answeredAt);
      if (job !== wanted) continue;
      wanted = job.newer;
      yield [job, Math.max(job.startedAt, job.prefetched ? progressAt : job.extendedAt)];
    }
  }
}

/** Lists one worker's unfinished jobs of one queue, oldest first, and runs their visibility timeouts. */
export class HeldJobs {
  size = 0;
  oldest: LeasedJob | undefined;
  /** `Workers.lulls` when the worker last finished a job on its present connection. */
  ackedInLull: number | undefined;
  #newest: LeasedJob | undefined;
  /**
   * One timer for the visibility timeouts of all jobs of this worker. It can fire before any job is
   * due, because a deadline can be postponed after the timer is set.
   */
  #timer: Timer | undefined;

  readonly load: JobLoad;

  constructor(readonly terms: LeaseTerms, private readonly order: JobOrder) {
    this.load = order.load;
  }

  *[Symbol.iterator](): Iterator<LeasedJob> {
    for (let job = this.oldest; job !== undefined; job = job.newer) yield job;
  }

  add(job: LeasedJob): void {
    job.prefetched = job.worker.prefetches;
    this.order.add(job);
    this.load.add(job.offer);
    job.older = this.#newest;
    if (this.#newest === undefined) this.oldest = job;
    else this.#newest.newer = job;
    this.#newest = job;
    this.size++;
  }

  remove(job: LeasedJob): void {
    const { older, newer } = job;
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
    this.order.remove(job);
    job.older = job.newer = undefined;
    this.size--;
    this.load.remove(job.offer);
    if (this.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  start(job: LeasedJob): void {
    job.startedAt = this.terms.clock.monotonic();
    this.#timer ??= this.terms.timers.after(this.terms.timeoutMs, this.#expire);
  }

  progressed(job: LeasedJob): void {
    this.order.progressed(job, this.terms.clock.monotonic());
  }

  /** Returns the time at which `job` times out, in ms on the monotonic clock. */
  deadline(job: LeasedJob): number {
    for (const [each, deadline] of this.#deadlines()) if (each === job) return deadline;
    return Infinity;
  }

  *#deadlines(): Iterable<readonly [LeasedJob, number]> {
    for (const [job, start] of this.order.timeoutStarts(this)) {
      yield [job, start + this.terms.timeoutMs];
    }
  }

  readonly #expire = (): void => {
    const { clock, timers, timeoutMs } = this.terms;
    const now = clock.monotonic();
    const late: LeasedJob[] = [];
    let next = Infinity;
    for (const [job, deadline] of this.#deadlines()) {
      if (deadline > now) next = Math.min(next, deadline);
      else if (job.pinned) next = Math.min(next, now + timeoutMs);
      else late.push(job);
    }
    this.#timer = next === Infinity ? undefined : timers.after(next - now, this.#expire);
    for (const job of late) this.terms.timedOut(job);
  };
}
