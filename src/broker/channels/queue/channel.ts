import { DEFAULT_BACKOFF } from "../../../config/table/channels.ts";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import {
  type Backoff,
  type Offer,
  type Provider,
  type QueueStore,
  StorageClosed,
} from "../../../storage/contract.ts";
import type { BorrowedMessage, Offset } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { Session } from "../../session/session.ts";
import type { AppendChannel } from "../append/channel.ts";
import { DeadLetterMoves } from "./dead_letter.ts";
import {
  DELIVERY_ID_BYTES,
  deliveryIdOf,
  jobDelivery,
  type JobVerdict,
  verdictOf,
} from "./delivery.ts";
import { withRequester } from "./requester.ts";
import { QueueWorker, type Worker, type WorkerEvents, Workers } from "./worker.ts";
import { JobOutcomes, type QueueStatistics } from "./outcomes.ts";
import { LostJobs } from "./lost_jobs.ts";
import { UnresolvedDeadLetters } from "./unresolved_dead_letters.ts";
import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import { RETRY_MS } from "../../../platform/async/retry.ts";
import { LeasedJob, type LeaseTerms } from "./held_jobs.ts";
import { JobDispatch } from "./dispatch.ts";
import { mostJobsWith } from "./job_load.ts";
import { blameOf, type WorkerExit } from "./suspicion.ts";

/**
 * The delay in ms before a job's delivery attempt is written to PostgreSQL. Most jobs finish within
 * this time, which saves the write and its round trip.
 */
const COUNT_DELAY_MS = 200;

export interface JobPolicy {
  readonly visibilityTimeoutMs: number;
  /** The age in ms at which a job expires, or undefined if jobs never expire. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly backoff: Backoff;
  /**
   * With "answer" (the default), a worker publishes an `ack` response. With "puback", its PUBACK is
   * enough.
   */
  readonly doneOn?: "answer" | "puback";
  /** If true, a lost connection can cost a job an attempt even before the job's PUBACK. */
  readonly countLostConnections?: boolean;
  /** If true, the publisher's Message Expiry Interval does not end a job. */
  readonly deliverExpired?: boolean;
}

/**
 * A `queue` channel at run time. The class sends jobs to workers and tracks which worker has which
 * job. The storage layer selects the next job. It also detects a late operation on a delivery that
 * has already ended.
 */
export class QueueChannel implements WorkerEvents {
  readonly kind = "queue";
  published = 0;
  /** The number of jobs that were published with the RETAIN flag, which a queue ignores. */
  retainIgnored = 0;
  /** The highest offset that a worker has got since the start, or 0. */
  highestDelivered: Offset = 0;
  readonly lostJobs = new LostJobs();
  readonly statistics: QueueStatistics;
  readonly moves: DeadLetterMoves;
  readonly unresolved: UnresolvedDeadLetters;
  readonly #workers = new Workers();
  readonly #held = new TurnoverMap<string, LeasedJob>();
  readonly #outcomes: JobOutcomes;
  readonly #dispatch: JobDispatch;
  readonly terms: LeaseTerms;

  /**
   * @param filter one of the queue's topic filters. It decides where the level `__dlq` goes in a
   *   dead letter's topic. With `jobs/#`, the topic `jobs/a` becomes `jobs/__dlq/a`.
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
    this.#outcomes = new JobOutcomes(name, store, this.moves, context);
    this.statistics = this.#outcomes.statistics;
    this.terms = {
      clock: context.clock,
      timers: context.timers,
      timeoutMs: policy.visibilityTimeoutMs,
      timedOut: (held) => this.#timedOut(held),
      admitted: (worker) => this.#arrive(worker),
    };
    this.#dispatch = new JobDispatch({
      store,
      moves: this.moves,
      workers: this.#workers,
      send: (offer, worker, bytes) => this.#send(offer, worker, bytes),
      failed: (error) => {
        if (error instanceof StorageClosed) return;
        this.#outcomes.report(
          "cannot read the jobs of a queue; it is tried again",
          undefined,
          error,
        );
      },
    }, context);
    store.onAvailable(() => this.#dispatch.wake());
  }

  /** Resolves when the queue stops looking for jobs to send. Undefined if it is not looking now. */
  get dispatching(): Promise<void> | undefined {
    return this.#dispatch.running;
  }

  get inFlight(): number {
    return this.#held.size;
  }

  get held(): Iterable<LeasedJob> {
    return this.#held.values();
  }

  /** True if any MQTT or AMQP worker is processing a job of this queue or is waiting for one. */
  get served(): boolean {
    return this.#held.size > 0 || this.#workers.someIdle;
  }

  /** The number of sessions in the worker pool, including offline ones. */
  get workers(): number {
    return this.#workers.size;
  }

  // -------------------------------------------------------------------------------------- workers

  recorded(offset: Offset, message: BorrowedMessage): void {
    this.moves.added(offset, message, this.#workers.someIdle);
    if (!this.#workers.someIdle) return;
    if (this.provider.kind !== "memory") this.store.stored(offset, message);
    this.#dispatch.wake();
  }

  join(session: Session): void {
    let worker = this.#workers.get(session);
    if (worker === undefined) {
      worker = new QueueWorker(session, this);
      this.#workers.add(worker);
    }
    worker.subscribed = true;
    worker.readSubscription();
    this.#arrive(worker);
  }

  #arrive(worker: Worker): void {
    if (!worker.live) return this.#workers.put(worker, "away");
    if (worker.full) return this.#workers.put(worker, "busy");
    if (worker.state === "idle") return;
    this.#workers.put(worker, "idle");
    this.#dispatch.wake();
  }

  /** Jobs that the session is already processing are not taken back. */
  leave(session: Session): void {
    const worker = this.#workers.get(session);
    if (worker === undefined) return;
    this.exit(worker);
    if (worker.jobs.size === 0) this.#workers.forget(worker);
  }

  /** Call it for every queue before `connectionEnded`, while the connection still holds all its jobs. */
  blameJobsOf(session: Session, exit: WorkerExit): void {
    const worker = this.#workers.get(session);
    // The broker itself closes the connection of a dismissed worker, so no job is to blame.
    if (worker === undefined || worker.dismissed !== undefined) return;
    for (const held of worker.jobs) this.blame(held, exit);
  }

  /** Decides what the end of its worker's connection costs a job. */
  blame(held: LeasedJob, exit: WorkerExit): void {
    const { acknowledged, followsAck, offer, worker } = held;
    const isLoss = exit !== "left" && this.policy.countLostConnections;
    if (this.#dispatch.stopped || !acknowledged && !isLoss) return;
    const mayBeUnseen = exit === "cut" && !acknowledged;
    // One lost connection seldom means an outage, so the default backoff lets another worker go on.
    const isFirst = offer.suspicion === undefined && this.policy.backoff === DEFAULT_BACKOFF;
    const lost = { mayBeUnseen, needsNoPause: followsAck || isFirst };
    held.blame = blameOf(worker.jobs.load.size, lost, offer.suspicion);
  }

  connectionEnded(session: Session): void {
    const worker = this.#workers.get(session);
    if (worker === undefined) return;
    this.#workers.put(worker, "away");
    worker.disconnected();
    for (const held of [...worker.jobs]) {
      this.#endDelivery(held);
      this.#outcomes.track(this.#outcomes.giveBack(held, "connection"));
    }
  }

  // ------------------------------------------------------------------ workers of another protocol

  enter(worker: Worker): void {
    this.#arrive(worker);
  }

  /** The worker keeps its jobs until it acknowledges or returns them. */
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
    const { load } = worker.jobs;
    while (!this.#dispatch.stopped && load.admits(worker)) {
      const offer = await this.store.offer(this.context.clock.monotonic());
      if (offer === undefined) return undefined;
      if (this.moves.isTooLate(offer)) {
        if (await this.moves.moveOffered(offer)) continue;
        await this.#dispatch.putBack(offer, this.context.clock.monotonic() + RETRY_MS);
      } else if (load.admits(worker, mostJobsWith(offer))) {
        const held = this.#lease(offer, worker);
        this.#delivered(held);
        return held;
      } else {
        await this.#dispatch.putBack(offer, -Infinity);
        return undefined;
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
    return this.isCurrent(held) ? this.#end(held, verdict) : Promise.resolve();
  }

  isCurrent(held: LeasedJob): boolean {
    return this.#held.get(held.deliveryId) === held;
  }

  roomMade(worker: Worker): void {
    if (worker.state === "blocked" && worker.live && !worker.hasRoom) worker.waitForRoom();
    else this.#arrive(worker);
  }

  // --------------------------------------------------------------------------------------- offers

  #send(offer: Offer, worker: Worker, bytes: number): boolean {
    const held = this.#lease(offer, worker);
    if (worker.send(held, bytes)) {
      this.#workers.put(worker, worker.full ? "busy" : "idle");
      this.#delivered(held);
      return true;
    }
    this.#endDelivery(held);
    this.statistics.delivered--;
    this.context.counters.delivered--;
    this.#workers.put(worker, "away");
    return false;
  }

  #delivered(held: LeasedJob): void {
    this.#workers.endReservations();
    this.highestDelivered = Math.max(this.highestDelivered, held.offer.offset);
    this.#outcomes.step("offered a job", held);
  }

  #lease(offer: Offer, worker: Worker): LeasedJob {
    const { ids, clock, counters } = this.context;
    const held = new LeasedJob(offer, ids.token(DELIVERY_ID_BYTES), worker, clock.monotonic());
    held.followsAck = worker.jobs.ackedInLull === this.#workers.lulls;
    worker.jobs.add(held);
    this.#held.set(held.deliveryId, held);
    if (!worker.acknowledges) worker.jobs.start(held);
    this.statistics.delivered++;
    counters.delivered++;
    return held;
  }

  delivery(offer: Offer, worker: QueueWorker, deliveryId: string) {
    const job = jobDelivery(this.name, offer, worker, deliveryId, this.context.clock);
    return withRequester(job, worker.session.link!, this.context.limits);
  }

  // ------------------------------------------------------------------------- acknowledgement, answer

  /**
   * With `done_on: puback`, the PUBACK finishes the job. Otherwise it starts the visibility
   * timeout.
   */
  acknowledged(held: LeasedJob, refused: boolean): void {
    const { worker } = held;
    if (!worker.acknowledges) {
      if (this.isCurrent(held)) void this.#end(held, refused ? "return" : "ack");
      else this.#arrive(worker);
      return;
    }
    if (!this.isCurrent(held)) return;
    held.acknowledged = true;
    worker.jobs.start(held);
    // Client libraries confirm prefetched jobs at once, so such a PUBACK does not prove an attempt.
    if (worker instanceof QueueWorker && worker.prefetch > 1) return;
    held.uncounted = true;
    // Defer the write, because an `ack` that follows soon deletes the job.
    const count = () => this.#countAttempt(held);
    if (this.provider.kind !== "postgresql") queueMicrotask(count);
    else held.counting = this.context.timers.after(COUNT_DELAY_MS, count);
  }

  #countAttempt(held: LeasedJob): void {
    if (!held.uncounted) return;
    held.uncounted = false;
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
   * Resolves when the outcome is stored. The result is false if the response came too late and the
   * job was no longer assigned to the worker.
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
    } else if (verdict === "extend") held.worker.jobs.progressed(held);
    else await this.#end(held, verdict);
    return held !== undefined || deliveryId === "";
  }

  #end(held: LeasedJob, verdict: JobVerdict | "untouched"): Promise<void> {
    const { worker } = held;
    if (verdict === "ack" && held.uncounted) {
      held.uncounted = false;
      this.#outcomes.step("leased a job", held);
    }
    if (verdict !== "untouched") worker.jobs.progressed(held);
    worker.jobs.ackedInLull = verdict === "ack" ? this.#workers.lulls : undefined;
    this.#endDelivery(held);
    const mayWait = worker.jobs.size === 0 && this.provider.kind !== "memory" &&
      this.highestDelivered + 1 < this.store.next();
    const done = verdict === "ack"
      ? this.#outcomes.resolve(held, mayWait)
      : this.#outcomes.giveBack(held, verdict === "return" ? "return" : "connection");
    this.#outcomes.track(done);
    this.#arrive(worker);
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

  /** Later responses to this delivery are ignored. */
  #endDelivery(held: LeasedJob): void {
    const { worker } = held;
    this.#countAttempt(held);
    this.#held.delete(held.deliveryId);
    held.counting?.cancel();
    worker.jobs.remove(held);
    if (!worker.subscribed && worker.jobs.size === 0) this.#workers.forget(worker);
  }

  async sweep(now: Nanoseconds): Promise<void> {
    await this.moves.sweep(now);
  }

  // ------------------------------------------------------------------------------------------ stop

  /** Workers can still respond to the jobs that they already have. */
  stopOffering(): void {
    this.#dispatch.stop();
  }

  async stop(): Promise<void> {
    this.stopOffering();
    await this.moves.stop();
    await this.settled();
    await this.#outcomes.deleteBeforeStop();
  }

  /** Resolves when the outcomes so far are stored. Returns undefined if none is pending. */
  settled(): Promise<void> | undefined {
    return this.#outcomes.settled();
  }
}
