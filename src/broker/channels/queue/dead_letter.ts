import {
  adjustForClockStep,
  ageOf,
  fromMilliseconds,
  type Nanoseconds,
  toMilliseconds,
  withoutStep,
} from "../../../platform/time/clock.ts";
import { errorText } from "../../../platform/log/log.ts";
import type { Job, Lease, Offer, QueueStore } from "../../../storage/contract.ts";
import type { BorrowedMessage, Message, Offset } from "../../../storage/record.ts";
import { deadLetterTopic } from "../../../topics/dead_letter.ts";
import type { Context } from "../../context.ts";
import type { AppendChannel } from "../append/channel.ts";
import { Serial } from "../../../platform/async/serial.ts";
import { retryLater } from "../../../platform/async/retry.ts";
import { DIED_AT } from "../../../storage/jobs/death_time.ts";
import { isExpired } from "../../session/delivery.ts";
import { JobExpiries } from "./job_expiries.ts";
import { DEATH_REASON, NewDeadLetters } from "./new_dead_letters.ts";

type DeadLetterReason = "attempts_exhausted" | "expired";

/** The payloads of one batch of jobs are all in memory at the same time. */
const SWEEP_JOBS = 32;

/** Moving so many expired jobs delays the first client by less than a tenth of a second. */
const JOBS_BEFORE_CLIENTS = 256;

/** A new job with so short an age limit could expire while offers read past a long backlog. */
const SHORT_LIFE_MS = 5 * 60_000;

interface JobFailure {
  readonly queue: string;
  readonly filter: string;
  readonly reason: DeadLetterReason;
  readonly at: Nanoseconds;
}

export function deadLetter(job: Job, { queue, filter, reason, at }: JobFailure): Message {
  const headers: [string, string][] = [
    ["saguin-dlq-channel", queue],
    ["saguin-dlq-offset", String(job.offset)],
    ["saguin-dlq-attempts", String(job.attempts)],
    [DEATH_REASON, reason],
    [DIED_AT, rfc3339(at)],
  ];
  if (job.firstDelivered !== 0n) {
    headers.push(["saguin-dlq-first", rfc3339(job.firstDelivered)]);
    headers.push(["saguin-dlq-last", rfc3339(job.lastDelivered)]);
  }
  return {
    ...job.message,
    topic: deadLetterTopic(filter, job.message.topic),
    headers: [...job.message.headers, ...headers],
  };
}

/**
 * Formats a time as RFC 3339 in UTC with exactly three fractional digits, which even old parsers
 * accept.
 */
function rfc3339(at: Nanoseconds): string {
  return new Date(toMilliseconds(adjustForClockStep(at))).toISOString();
}

/** Returns `job` itself if its count has already reached `attempt`. */
function withAttempt(job: Job, attempt: number, at: Nanoseconds): Job {
  if (job.attempts >= attempt) return job;
  const firstDelivered = job.firstDelivered === 0n ? at : job.firstDelivered;
  return { ...job, attempts: attempt, firstDelivered, lastDelivered: at };
}

interface DeadLetterPolicy {
  readonly filter: string;
  /** The age in ms at which a job expires, or undefined if jobs never expire. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly deliverExpired?: boolean;
}

/**
 * Moves the failed and expired jobs of one queue to its dead-letter channel. Each move is atomic.
 */
export class DeadLetterMoves {
  moved = 0;
  expired = 0;
  /**
   * The number of jobs that expired while waiting in the queue. Jobs that expired while a worker
   * was processing them are not counted.
   */
  expiredWaiting = 0;
  readonly recent: NewDeadLetters;
  /** Undefined if the publisher's expiry does not end a job. */
  readonly #expiries: JobExpiries | undefined;
  /** The newest job that is known to have found no idle worker. Only jobs with an expiry move it. */
  #unserved: Offset;
  #sweep: Promise<number> | undefined;
  /** The move of the jobs that a start has left. */
  #backlog: Promise<unknown> | undefined;
  #stopped = false;
  #retrying = false;
  /**
   * Serializes the reads of jobs. Concurrent reads could finish in any order, which would reorder
   * the dead letters.
   */
  readonly #reads = new Serial();

  constructor(
    private readonly store: QueueStore,
    private readonly into: AppendChannel,
    private readonly policy: DeadLetterPolicy,
    private readonly context: Context,
  ) {
    this.recent = new NewDeadLetters(store.channel, into.store, !policy.deliverExpired, context);
    this.#unserved = store.next() - 1;
    this.#expiries = policy.deliverExpired ? undefined : new JobExpiries({
      store,
      move: async (jobs) => void await this.#moveWaiting(jobs),
      failed: (error) => this.#failed(undefined, error),
    }, context);
  }

  /** Notes a new job. */
  added(offset: Offset, message: BorrowedMessage, hasIdleWorker: boolean): void {
    if (message.properties.messageExpiry === undefined) return;
    if (!hasIdleWorker) this.#unserved = offset;
    this.#expiries?.add(offset, message);
  }

  /** Returns 0n if jobs never expire. */
  #cutoff(now: Nanoseconds): Nanoseconds {
    const { jobExpiresAfterMs } = this.policy;
    return jobExpiresAfterMs === undefined ? 0n : now - fromMilliseconds(jobExpiresAfterMs);
  }

  /** Like `isOverdue`, but lets a job that is only for now reach a worker that was waiting for it. */
  isTooLate({ offset, message }: Offer): boolean {
    return this.isOverdue(message, offset > this.#unserved);
  }

  /** True if the publisher's expiry or `job_expires_after` has passed. */
  isOverdue(message: Message, atOnce = false): boolean {
    if (this.#isTooOld(message)) return true;
    if (message.properties.messageExpiry === undefined || this.policy.deliverExpired) return false;
    return isExpired(message, this.context.clock.wall(), atOnce);
  }

  /** A job without a receipt time is never too old. */
  #isTooOld({ timestamp }: Message): boolean {
    if (this.policy.jobExpiresAfterMs === undefined || timestamp === 0n) return false;
    return ageOf(timestamp, this.context.clock.wall()) >
      fromMilliseconds(this.policy.jobExpiresAfterMs);
  }

  /**
   * Moves a job that a worker was processing to the dead-letter channel. Returns false if the job
   * was not moved. After a storage error, the move is retried later.
   * @param attempt the number of the current delivery attempt, which storage may not have counted
   *   yet
   */
  async moveHeld(
    lease: Lease,
    reason: DeadLetterReason,
    attempt: number | undefined,
  ): Promise<boolean> {
    try {
      const job = await this.#reads.run(() => this.store.job(lease));
      if (job === undefined) return false;
      const at = this.context.clock.wall();
      const counted = attempt === undefined ? job : withAttempt(job, attempt, at);
      return await this.#move(counted, lease, reason);
    } catch (error) {
      this.#failed(lease.offset, error);
      return false;
    }
  }

  /** Returns false if the job was not moved. */
  async moveOffered(lease: Lease): Promise<boolean> {
    const moved = await this.moveHeld(lease, "expired", undefined);
    if (moved) this.expiredWaiting++;
    return moved;
  }

  async #move(job: Job, lease: Lease | undefined, reason: DeadLetterReason): Promise<boolean> {
    const message = deadLetter(job, {
      queue: this.store.channel,
      filter: this.policy.filter,
      reason,
      at: this.context.clock.wall(),
    });
    const record = await this.store.deadLetter(job.offset, lease, message, this.into.store);
    if (record === undefined) return false;
    this.moved++;
    if (reason === "expired") this.expired++;
    this.recent.add(record);
    const report = () => this.into.recorded(record.offset, record.message);
    // A power cut would bring the job back, and its dead letter would be delivered again.
    const { flushes } = this.into.provider;
    if (flushes === undefined) report();
    else flushes.afterNext(report);
    this.context.log.warn("moved a job to its dead-letter channel", {
      queue: this.store.channel,
      offset: job.offset,
      attempts: job.attempts,
      reason,
      letter: record.offset,
    });
    return true;
  }

  #failed(offset: Offset | undefined, error: unknown): void {
    this.context.log.error("cannot move jobs to a dead-letter channel; it is tried again", {
      queue: this.store.channel,
      offset,
      error: errorText(error),
    });
    this.#retrySoon();
  }

  #retrySoon(): void {
    if (this.#retrying) return;
    this.#retrying = true;
    retryLater(this.context.timers, () => {
      this.#retrying = false;
      const { clock } = this.context;
      void withoutStep(clock, () => this.sweep(clock.wall()));
    });
  }

  /**
   * Jobs that a worker is processing are not moved. Resolves to the number of jobs moved.
   * Overlapping calls share one run.
   */
  sweep(now: Nanoseconds, isEnough?: (moved: number) => boolean): Promise<number> {
    this.#sweep ??= this.#moveOverdue(now, isEnough).finally(() => this.#sweep = undefined);
    return this.#sweep;
  }

  /**
   * Moves the first expired jobs, and as many more as it takes to free half of `maxBytes` for the
   * producers that return. Returns true if some may be left for `moveBacklog`.
   */
  async sweepAtStart(now: Nanoseconds, maxBytes = Infinity): Promise<boolean> {
    const isEnough = (moved: number) =>
      moved >= JOBS_BEFORE_CLIENTS && this.store.bytes() <= maxBytes / 2;
    return isEnough(await this.sweep(now, isEnough));
  }

  /** Moves the jobs that a start has left. Newer jobs wait for that only if they need the room. */
  moveBacklog(): void {
    const { store, context: { clock }, policy: { jobExpiresAfterMs = Infinity } } = this;
    const isTooOld = (message: Message) => this.#isTooOld(message);
    store.skip(isTooOld);
    store.expectRoom(true);
    this.#backlog = withoutStep(clock, async () => {
      if (jobExpiresAfterMs <= SHORT_LIFE_MS) store.skip(isTooOld, await this.#endOfExpired());
      await this.sweep(clock.wall());
    }).catch((error) => this.#failed(undefined, error)).finally(() => {
      store.skip();
      store.expectRoom(false);
    });
  }

  /** Bisects the queue. If the clock was set back, a job below the result may not have expired. */
  async #endOfExpired(): Promise<Offset> {
    let [low, high] = [0, this.store.next()];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const [job] = await this.store.read(middle, 1, 1);
      if (job !== undefined && this.#isTooOld(job.message)) low = job.offset + 1;
      else high = middle;
    }
    return low;
  }

  /** Ends a sweep after its current batch. The next start moves the rest. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#expiries?.stop();
    await this.#backlog;
  }

  async #moveOverdue(now: Nanoseconds, isEnough?: (moved: number) => boolean): Promise<number> {
    const cutoff = this.#cutoff(now);
    let total = 0;
    try {
      while (!isEnough?.(total) && !this.#stopped) {
        const jobs = await this.store.overdue(cutoff, SWEEP_JOBS);
        const moved = await this.#moveWaiting(jobs);
        total += moved;
        // If no job of a page was moved, workers have taken them meanwhile.
        if (jobs.length < SWEEP_JOBS || moved === 0) break;
      }
    } catch (error) {
      this.#failed(undefined, error);
    }
    return total;
  }

  /** Returns how many were moved. */
  async #moveWaiting(jobs: readonly Job[]): Promise<number> {
    const outcomes = await Promise.allSettled(
      jobs.map(async (job) => {
        const spent = job.attempts >= this.policy.maxAttempts;
        const moved = await this.#move(job, undefined, spent ? "attempts_exhausted" : "expired");
        if (moved && !spent) this.expiredWaiting++;
        return moved;
      }),
    );
    let moved = 0;
    for (const outcome of outcomes) {
      if (outcome.status === "rejected") throw outcome.reason;
      if (outcome.value) moved++;
    }
    return moved;
  }
}
