import type { Clock } from "../../platform/clock.ts";
import type { Timer, Timers } from "../../platform/timers.ts";
import type { Offer } from "../../storage/contract.ts";
import type { Worker } from "./queue_worker.ts";

/** The jobs that one worker was sent between two of its answers. */
interface JobBatch {
  /** The time of the last answer to a job of the batch, in ms on the monotonic clock. */
  answeredAt: number;
}

let leasesMade = 0;

/**
 * A job that is assigned to a worker. The assignment (lease) begins when the job is sent. It ends
 * when the worker responds, the visibility timeout runs out, or the connection closes.
 */
export class LeasedJob {
  /** A number that is higher for each later lease, in any queue. */
  readonly sequence = ++leasesMade;
  /** True once the worker's PUBACK for the job has arrived. */
  acknowledged = false;
  /** True if the delivery counts as an attempt, but storage has not been told yet. */
  uncounted = false;
  /** The timer that stores the attempt, if that write is delayed. */
  counting: Timer | undefined;
  /** True if the job loses an attempt when it is returned because its connection has ended. */
  blamed = false;
  /** True while a transaction commits the job's acknowledgement. The job cannot time out then. */
  pinned = false;
  /** The time at which the visibility timeout began. It is Infinity until then. */
  startedAt = Infinity;
  /** The time of the worker's last answer to this job or to a finished job just before it. */
  progressAt = -Infinity;
  batch!: JobBatch;
  older: LeasedJob | undefined;
  newer: LeasedJob | undefined;

  /**
   * @param deliveryId the Correlation Data of this delivery, as text. It is random.
   * @param offeredAt the time at which the job was sent, in ms on the monotonic clock
   */
  constructor(
    readonly offer: Offer,
    readonly deliveryId: string,
    readonly worker: Worker,
    readonly offeredAt: number,
  ) {}
}

/** Returns the job that was sent first, or undefined if `jobs` holds no job. */
export function oldestJob(jobs: Iterable<LeasedJob | undefined>): LeasedJob | undefined {
  let oldest: LeasedJob | undefined;
  for (const job of jobs) {
    if (job !== undefined && job.sequence < (oldest?.sequence ?? Infinity)) oldest = job;
  }
  return oldest;
}

/** The settings and the callback that all workers of one queue share. */
export interface LeaseTerms {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly timeoutMs: number;
  /** Takes a job from its worker, because the job's visibility timeout has run out. */
  timedOut(job: LeasedJob): void;
}

/**
 * Lists the unfinished jobs of one worker, oldest first, and runs their visibility timeouts.
 *
 * A prefetched job waits while the worker does other jobs. The timeout of a job therefore starts
 * again when the worker answers an earlier job, or a job of the same batch. Answers to later jobs
 * do not restart the timeout, so a job that a busy worker has forgotten still times out.
 */
export class HeldJobs {
  size = 0;
  oldest: LeasedJob | undefined;
  #newest: LeasedJob | undefined;
  #batch: JobBatch | undefined;
  /** One timer serves all jobs. It may fire early, because deadlines only move to later times. */
  #timer: Timer | undefined;

  constructor(private readonly terms: LeaseTerms) {}

  *[Symbol.iterator](): Iterator<LeasedJob> {
    for (let job = this.oldest; job !== undefined; job = job.newer) yield job;
  }

  add(job: LeasedJob): void {
    job.batch = this.#batch ??= { answeredAt: -Infinity };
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
    else {
      newer.older = older;
      newer.progressAt = Math.max(newer.progressAt, job.progressAt);
    }
    job.older = job.newer = undefined;
    if (--this.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Starts the visibility timeout of `job`. */
  start(job: LeasedJob): void {
    job.startedAt = this.terms.clock.monotonic();
    this.#timer ??= this.terms.timers.after(this.terms.timeoutMs, this.#expire);
  }

  /** Notes that the worker has answered `job` or has extended its lease. */
  progressed(job: LeasedJob): void {
    job.progressAt = job.batch.answeredAt = this.terms.clock.monotonic();
    this.#batch = undefined;
  }

  /** Returns the time at which `job` times out, in ms on the monotonic clock. */
  deadline(job: LeasedJob): number {
    for (const [each, deadline] of this.#deadlines()) if (each === job) return deadline;
    return Infinity;
  }

  *#deadlines(): Iterable<readonly [LeasedJob, number]> {
    let progressAt = -Infinity;
    for (const job of this) {
      progressAt = Math.max(progressAt, job.progressAt, job.batch.answeredAt);
      yield [job, Math.max(job.startedAt, progressAt) + this.terms.timeoutMs];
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
