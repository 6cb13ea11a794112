import type { Nanoseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { Backoff, Offer, Provider, QueueStore } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import type { AppendChannel } from "./append.ts";
import { DeadLetterMoves } from "./dead_letter.ts";
import {
  DELIVERY_ID_BYTES,
  deliveryIdOf,
  jobDelivery,
  type JobVerdict,
  verdictOf,
} from "./queue_delivery.ts";
import {
  type LeasedJob,
  QueueWorker,
  type Worker,
  type WorkerEvents,
  Workers,
} from "./queue_worker.ts";
import { JobOutcomes, type QueueStatistics } from "./queue_outcomes.ts";
import { UnresolvedDeadLetters } from "./unresolved_dead_letters.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";
import { RETRY_MS } from "../../platform/retry.ts";

/**
 * The delay in ms before waiting jobs are handed to idle workers. The delay lets workers that
 * connect at about the same time share the jobs. It is not configurable.
 */
const TICK_MS = 200;

export interface JobPolicy {
  readonly visibilityTimeoutMs: number;
  /** The age in ms at which a job expires, or undefined if jobs never expire. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly backoff: Backoff;
}

/**
 * A work queue (a channel of type `queue`), in which each message (a job) goes to one consumer (a
 * worker). The class sends jobs to workers and tracks which worker is processing which job. Storage
 * selects the next job, and detects operations on a delivery that has already ended.
 */
export class QueueChannel implements WorkerEvents {
  readonly kind = "queue";
  /** The number of accepted publishes. */
  published = 0;
  /** The number of publishes whose RETAIN flag was ignored. */
  retainIgnored = 0;
  readonly statistics: QueueStatistics;
  readonly moves: DeadLetterMoves;
  readonly unresolved: UnresolvedDeadLetters;
  readonly #workers = new Workers();
  readonly #held = new TurnoverMap<string, LeasedJob>();
  readonly #outcomes: JobOutcomes;
  #serving = false;
  #tick: Timer | undefined;
  /**
   * True while idle workers can be given jobs. They get jobs only in rounds, which a timer starts.
   * A round ends when no job or no worker is left.
   */
  #ticking = false;
  #tickAt = 0;
  /**
   * The time at which the queue may read jobs again after a storage failure, in ms on the monotonic
   * clock.
   */
  #restUntil = 0;
  #stopped = false;

  /**
   * Creates the queue.
   * @param filter one of the queue's topic filters; it determines how a job's topic is changed when
   *   the job is dead-lettered
   * @param deadLetters the channel that receives the failed and expired jobs
   */
  constructor(
    readonly name: string,
    readonly store: QueueStore,
    readonly provider: Provider,
    readonly policy: JobPolicy,
    filter: string,
    readonly deadLetters: AppendChannel,
    private readonly context: Context,
  ) {
    store.setBackoff(policy.backoff);
    store.setMaxAttempts(policy.maxAttempts);
    this.moves = new DeadLetterMoves(store, deadLetters, { ...policy, filter }, context);
    this.unresolved = new UnresolvedDeadLetters(this, filter, deadLetters, context.clock);
    this.#outcomes = new JobOutcomes(name, store, this.moves, context, () => this.#armTick());
    this.statistics = this.#outcomes.statistics;
  }

  /** The number of jobs that have been sent to workers and are not finished yet. */
  get inFlight(): number {
    return this.#held.size;
  }

  /** The jobs that have been sent to workers and are not finished yet. */
  get held(): Iterable<LeasedJob> {
    return this.#held.values();
  }

  /** True if any MQTT or AMQP worker is processing a job of this queue or is waiting for one. */
  get served(): boolean {
    return this.#held.size > 0 || this.#workers.someIdle || this.#workers.someDue;
  }

  /** The number of sessions in the worker pool, including offline ones. */
  get workers(): number {
    return this.#workers.size;
  }

  // -------------------------------------------------------------------------------------- workers

  /**
   * Called when a new job has been stored. Starts the timer that hands waiting jobs to idle
   * workers.
   */
  recorded(_offset: Offset, _message: Message): void {
    this.#armTick();
  }

  /**
   * Adds a session to the queue's workers. The session gets its first job after a short delay,
   * provided that it is connected.
   */
  join(session: Session): void {
    let worker = this.#workers.get(session);
    if (worker === undefined) {
      worker = new QueueWorker(session, this);
      this.#workers.add(worker);
    }
    worker.subscribed = true;
    if (worker.state === "away") this.#arrive(worker);
  }

  #arrive(worker: Worker): void {
    if (!worker.live) return;
    if (worker.held !== undefined) return this.#workers.put(worker, "busy");
    this.#workers.put(worker, "idle");
    this.#armTick();
  }

  /**
   * Stops sending jobs to a session that has unsubscribed or ended. A job that the session is
   * already processing is not taken back.
   */
  leave(session: Session): void {
    const worker = this.#workers.get(session);
    if (worker === undefined) return;
    worker.subscribed = false;
    this.#workers.put(worker, "away");
    if (worker.held === undefined) this.#workers.forget(worker);
  }

  /**
   * Puts the job that a session was processing back in the queue, after the session's connection
   * has closed or been taken over.
   */
  connectionEnded(session: Session): void {
    const worker = this.#workers.get(session);
    if (worker === undefined) return;
    this.#workers.put(worker, "away");
    worker.dismissed = undefined;
    const { held } = worker;
    if (held === undefined) return;
    this.#endDelivery(held);
    this.#outcomes.track(this.#outcomes.giveBack(held, "connection"));
  }

  // ------------------------------------------------------------------ workers of another protocol

  /**
   * Adds a worker that is not an MQTT session, such as an AMQP consumer. The worker shares the
   * queue's jobs with the MQTT sessions.
   */
  enter(worker: Worker): void {
    this.#arrive(worker);
  }

  /**
   * Stops sending jobs to a worker that is not an MQTT session, such as an AMQP consumer. The
   * worker keeps its current job until it acknowledges or returns the job.
   */
  exit(worker: Worker): void {
    worker.subscribed = false;
    this.#workers.put(worker, "away");
  }

  /**
   * Gives one job at once to a worker that polls instead of subscribing, as with AMQP basic.get.
   * Resolves to undefined if no job is available now.
   * @throws StorageFailure
   */
  async lend(worker: Worker): Promise<LeasedJob | undefined> {
    while (!this.#stopped) {
      const offer = await this.store.offer(this.context.clock.monotonic());
      if (offer === undefined) return undefined;
      if (!this.moves.isOverdue(offer.message)) {
        const held = this.#lease(offer, worker, this.#newId());
        this.#outcomes.step("offered a job", held);
        return held;
      }
      if (!await this.moves.moveOffered(offer)) {
        await this.#putBack(offer, this.context.clock.monotonic() + RETRY_MS);
      }
    }
    return undefined;
  }

  /**
   * Stores the outcome of a job, and resolves when the write has finished. The outcome is `ack`
   * (done), `return` (failed) or `untouched` (given back without using up an attempt). Does nothing
   * if the job has already been taken from the worker.
   */
  settle(held: LeasedJob, verdict: JobVerdict | "untouched"): Promise<void> {
    if (this.#held.get(held.deliveryId) !== held) return Promise.resolve();
    return this.#end(held, verdict);
  }

  roomMade(worker: Worker): void {
    if (worker.state === "away") return this.#arrive(worker);
    if (worker.state !== "blocked") return;
    if (!worker.live) return this.#workers.put(worker, "away");
    if (!worker.hasRoom) return worker.waitForRoom();
    this.#workers.put(worker, "due");
    void this.#serve();
  }

  // --------------------------------------------------------------------------------------- offers

  /**
   * Starts the timer that hands waiting jobs to idle workers, but only if the queue has both an
   * idle worker and a waiting job.
   */
  #armTick(): void {
    if (this.#tick !== undefined || this.#serving || this.#stopped) return;
    if (!this.#workers.someIdle || this.store.depth() <= this.#held.size) return;
    const rest = this.#restUntil - this.context.clock.monotonic();
    this.#tick = this.context.timers.after(Math.max(TICK_MS, rest), () => {
      this.#tick = undefined;
      this.#ticking = true;
      this.#tickAt = this.context.clock.monotonic();
      void this.#serve();
    });
  }

  /**
   * Sends waiting jobs to workers until no job is left or no worker is ready. Only one such loop
   * runs at a time.
   */
  async #serve(): Promise<void> {
    if (this.#serving || this.#stopped) return;
    this.#serving = true;
    try {
      while (!this.#stopped && this.#workers.next(this.#ticking) !== undefined) {
        const offer = await this.store.offer(this.#readyBefore());
        if (offer === undefined) this.#nothingToOffer();
        else await this.#place(offer);
      }
    } catch (error) {
      this.#rest();
      this.#outcomes.report("cannot read the jobs of a queue; it is tried again", undefined, error);
    } finally {
      this.#serving = false;
      this.#ticking = false;
      this.#armTick();
    }
  }

  /**
   * Returns the time by which a failed job's retry delay must have ended for the job to be sent
   * now. The time is slightly in the past, so that a worker does not immediately get back the job
   * that it has just returned.
   */
  #readyBefore(): number {
    return this.#workers.someDue ? this.context.clock.monotonic() - TICK_MS : this.#tickAt;
  }

  #nothingToOffer(): void {
    if (this.#workers.someDue) this.#workers.allIdle();
    else this.#ticking = false;
  }

  /** Stops sending jobs to workers for a short time after a storage failure. */
  #rest(): void {
    this.#restUntil = this.context.clock.monotonic() + RETRY_MS;
    this.#workers.allIdle();
    this.#ticking = false;
  }

  async #place(offer: Offer): Promise<void> {
    if (this.moves.isOverdue(offer.message)) {
      if (await this.moves.moveOffered(offer)) return;
      this.#rest();
      await this.#putBack(offer, this.#restUntil);
    } else if (!this.#handOver(offer)) await this.#putBack(offer, -Infinity);
  }

  /**
   * Puts a job back in the queue when it was fetched but not sent to any worker. No delivery
   * attempt is counted.
   */
  async #putBack(offer: Offer, gapFrom: number): Promise<void> {
    await this.store.release(offer, { spend: false, at: 0n, gapFrom });
  }

  /**
   * Sends a job to the next worker that has capacity for it. Returns false if no worker can take it
   * now.
   */
  #handOver(offer: Offer): boolean {
    const bytes = recordSize(offer.message);
    for (;;) {
      const worker = this.#workers.next(this.#ticking);
      if (worker === undefined) return false;
      if (worker.fits(bytes)) return this.#send(offer, worker, bytes);
      this.#workers.block(worker, bytes);
    }
  }

  #send(offer: Offer, worker: Worker, bytes: number): boolean {
    const deliveryId = this.#newId();
    const held = this.#lease(offer, worker, deliveryId);
    this.#workers.put(worker, "busy");
    if (worker.send(offer, deliveryId, bytes)) {
      this.#outcomes.step("offered a job", held);
      return true;
    }
    this.#held.delete(deliveryId);
    held.timeout?.cancel();
    worker.held = undefined;
    this.statistics.delivered--;
    this.context.counters.delivered--;
    this.#workers.put(worker, "away");
    return false;
  }

  #newId(): string {
    return this.context.ids.token(DELIVERY_ID_BYTES);
  }

  #lease(offer: Offer, worker: Worker, deliveryId: string): LeasedJob {
    const offeredAt = this.context.clock.monotonic();
    const held: LeasedJob = {
      offer,
      deliveryId,
      worker,
      offeredAt,
      acknowledged: false,
      uncounted: false,
      timeout: undefined,
      until: 0,
    };
    worker.held = held;
    this.#held.set(deliveryId, held);
    if (!worker.acknowledges) this.#startClock(held);
    this.statistics.delivered++;
    this.context.counters.delivered++;
    return held;
  }

  /**
   * Starts the visibility timeout of a job: the time that the worker has to respond before the job
   * goes back to the queue.
   */
  #startClock(held: LeasedJob): void {
    const { clock, timers } = this.context;
    const { visibilityTimeoutMs } = this.policy;
    held.timeout = timers.after(visibilityTimeoutMs, () => this.#timedOut(held));
    held.until = clock.monotonic() + visibilityTimeoutMs;
  }

  delivery(offer: Offer, session: Session, deliveryId: string) {
    return jobDelivery(this.name, offer, session, deliveryId, this.context.clock);
  }

  // ------------------------------------------------------------------------- acknowledgement, answer

  /**
   * Handles a worker's PUBACK for a job. The PUBACK makes the delivery count as an attempt, and
   * starts the visibility timeout (the time that the worker has to respond).
   */
  acknowledged(worker: QueueWorker, entry: WindowEntry): void {
    const { held } = worker;
    if (held === undefined || held.acknowledged) return;
    if (held.offer.epoch !== entry.epoch || held.offer.offset !== entry.offset) return;
    held.acknowledged = held.uncounted = true;
    // Defer this, because an `ack` in the same socket read deletes the job and makes it
    // unnecessary.
    queueMicrotask(() => this.#countAttempt(held));
  }

  #countAttempt(held: LeasedJob): void {
    if (!held.uncounted) return;
    held.uncounted = false;
    this.#startClock(held);
    this.#outcomes.track(
      this.store.lease(held.offer, this.context.clock.wall()).then(
        () => this.#outcomes.step("leased a job", held),
        (error) =>
          this.#outcomes.report("cannot count an attempt of a job", held.offer.offset, error),
      ),
    );
  }

  #timedOut(held: LeasedJob): void {
    const { worker } = held;
    this.#endDelivery(held);
    this.#outcomes.track(this.#outcomes.giveBack(held, "timeout"));
    this.#arrive(worker);
  }

  /**
   * Handles a worker's response to a job: `ack` (done) or `return` (failed). Resolves when the
   * outcome is stored. The result is false if the response came too late and the job was no longer
   * assigned to the worker.
   */
  async answer(
    session: Session,
    correlationData: Uint8Array | undefined,
    payload: Uint8Array,
  ): Promise<boolean> {
    const deliveryId = deliveryIdOf(correlationData);
    const held = this.#held.get(deliveryId);
    const verdict = verdictOf(payload);
    if (held === undefined) this.#ignored(session, "no delivery in progress has this id");
    else if (held.worker !== this.#workers.get(session)) {
      this.#ignored(session, "another session holds the job", held.offer.offset);
    } else if (verdict === undefined) {
      this.#ignored(session, "the payload is neither ack nor return", held.offer.offset);
    } else await this.#end(held, verdict);
    return held !== undefined || deliveryId === "";
  }

  /**
   * Takes a job from its worker, stores the outcome `verdict`, and sends the worker the next job.
   */
  #end(held: LeasedJob, verdict: JobVerdict | "untouched"): Promise<void> {
    const { worker } = held;
    if (verdict === "ack" && held.uncounted) {
      held.uncounted = false;
      this.#outcomes.step("leased a job", held);
    }
    this.#endDelivery(held);
    const done = verdict === "ack"
      ? this.#outcomes.resolve(held)
      : this.#outcomes.giveBack(held, verdict === "return" ? "return" : "connection");
    this.#outcomes.track(done);
    if (worker.live) {
      this.#workers.put(worker, "due");
      void this.#serve();
    }
    return done;
  }

  #ignored(session: Session, why: string, offset?: Offset): void {
    this.context.log.warn("ignored an answer to a queue", {
      queue: this.name,
      client: session.clientId,
      offset,
      why,
    });
  }

  /**
   * Ends the delivery of a job and frees its worker. Later responses to this delivery are ignored.
   */
  #endDelivery(held: LeasedJob): void {
    const { worker } = held;
    this.#countAttempt(held);
    this.#held.delete(held.deliveryId);
    held.timeout?.cancel();
    worker.held = undefined;
    if (worker.subscribed) this.#workers.put(worker, "away");
    else this.#workers.forget(worker);
  }

  /**
   * Moves the jobs that have expired at the time `now`, or have no delivery attempts left, to the
   * dead-letter channel.
   */
  async sweep(now: Nanoseconds): Promise<void> {
    await this.moves.sweep(now);
  }

  // ------------------------------------------------------------------------------------------ stop

  /**
   * Stops sending jobs to workers. Workers can still respond to the jobs that they already have.
   */
  stopOffering(): void {
    this.#stopped = true;
    this.#tick?.cancel();
    this.#tick = undefined;
  }

  /**
   * Stops sending jobs to workers, and resolves when the outcomes of all finished jobs are stored.
   * Jobs that workers are still processing remain in storage.
   */
  async stop(): Promise<void> {
    this.stopOffering();
    await this.settled();
  }

  /**
   * Returns a promise that resolves when the outcomes of all jobs finished so far are stored.
   * Returns undefined if no such write is pending.
   */
  settled(): Promise<void> | undefined {
    return this.#outcomes.settled();
  }
}
