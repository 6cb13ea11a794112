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

/** How long new jobs and new workers wait, so that those who come together share. Fixed. */
const TICK_MS = 200;

export interface JobPolicy {
  readonly visibilityTimeoutMs: number;
  /** Undefined: a job never expires. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly backoff: Backoff;
}

/**
 * A `queue` channel at work: its jobs, its worker pool, who holds what under which Delivery ID.
 * Which job may be offered next, and which delivery of it is the current one, is the
 * store's business.
 */
export class QueueChannel implements WorkerEvents {
  readonly kind = "queue";
  /** Publishes accepted. */
  published = 0;
  /** Publishes whose RETAIN flag was dropped. */
  retainIgnored = 0;
  readonly statistics: QueueStatistics;
  readonly moves: DeadLetterMoves;
  readonly unresolved: UnresolvedDeadLetters;
  readonly #workers = new Workers();
  readonly #held = new TurnoverMap<string, LeasedJob>();
  readonly #outcomes: JobOutcomes;
  #serving = false;
  #tick: Timer | undefined;
  /** Idle workers are served: set by the tick, until the jobs or the workers run out. */
  #ticking = false;
  #tickAt = 0;
  /** Monotonic ms before which a store that failed is not asked again. */
  #restUntil = 0;
  #stopped = false;

  /** `filter`: the queue's, one expansion of it. `deadLetters`: the derived channel. */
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

  /** Jobs that are with a worker. */
  get inFlight(): number {
    return this.#held.size;
  }

  /** What is with a worker now. */
  get held(): Iterable<LeasedJob> {
    return this.#held.values();
  }

  /** Some worker of either protocol has a job, or waits for one. */
  get served(): boolean {
    return this.#held.size > 0 || this.#workers.someIdle || this.#workers.someDue;
  }

  /** Sessions in the pool, those that are away included. */
  get workers(): number {
    return this.#workers.size;
  }

  // -------------------------------------------------------------------------------------- workers

  /** A job was stored: the tick serves it. */
  recorded(_offset: Offset, _message: Message): void {
    this.#armTick();
  }

  /** The session takes work, from the next tick on. It may be away still. */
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

  /** UNSUBSCRIBE or the session's end: no further offer. A job it holds stays with it. */
  leave(session: Session): void {
    const worker = this.#workers.get(session);
    if (worker === undefined) return;
    worker.subscribed = false;
    this.#workers.put(worker, "away");
    if (worker.held === undefined) this.#workers.forget(worker);
  }

  /** The connection of the session ended or was taken over: what it held is returned. */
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

  /** Takes its turn with the sessions, from the next tick on. */
  enter(worker: Worker): void {
    this.#arrive(worker);
  }

  /** No further offer. A job it holds stays with it until it is settled. */
  exit(worker: Worker): void {
    worker.subscribed = false;
    this.#workers.put(worker, "away");
  }

  /**
   * One job at once, out of turn, for a worker that is in no pool; undefined when there is none now.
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
   * What became of a job: done, failed, or `untouched`, which counts no attempt. Nothing for one that
   * was taken from its worker meanwhile. Resolves when it is stored.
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

  /** Armed only while there is a worker to serve and a job that is with nobody. */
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

  /** Offers jobs while there are any and somebody whose turn it is. One run at a time. */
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
   * A backoff gap ends at a tick: what came back since the last one is not for the worker that
   * is served in the turn of its answer, or a failed job would return to it at once.
   */
  #readyBefore(): number {
    return this.#workers.someDue ? this.context.clock.monotonic() - TICK_MS : this.#tickAt;
  }

  #nothingToOffer(): void {
    if (this.#workers.someDue) this.#workers.allIdle();
    else this.#ticking = false;
  }

  /** The store failed: nobody is served before it had a little time. */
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

  /** What nobody was sent is available as it was. */
  async #putBack(offer: Offer, gapFrom: number): Promise<void> {
    await this.store.release(offer, { spend: false, at: 0n, gapFrom });
  }

  /** False: nobody can take it now. */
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

  /** The visibility timeout begins. */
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

  /** PUBACK: the attempt counts and the visibility timeout begins. */
  acknowledged(worker: QueueWorker, entry: WindowEntry): void {
    const { held } = worker;
    if (held === undefined || held.acknowledged) return;
    if (held.offer.epoch !== entry.epoch || held.offer.offset !== entry.offset) return;
    held.acknowledged = held.uncounted = true;
    // An `ack` in the same read needs neither clock nor count, since it removes the job.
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

  /** A worker's answer. Resolves when its outcome is stored: to false when its lease is over. */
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

  /** The worker is done with a job, and free for the next. */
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

  /** The Delivery ID is dead from here on, and the worker free. */
  #endDelivery(held: LeasedJob): void {
    const { worker } = held;
    this.#countAttempt(held);
    this.#held.delete(held.deliveryId);
    held.timeout?.cancel();
    worker.held = undefined;
    if (worker.subscribed) this.#workers.put(worker, "away");
    else this.#workers.forget(worker);
  }

  /** Dead-letters what is too old at `now` or has no attempt left. */
  async sweep(now: Nanoseconds): Promise<void> {
    await this.moves.sweep(now);
  }

  // ------------------------------------------------------------------------------------------ stop

  /** Hands out no further job. Workers can still answer for those that they hold. */
  stopOffering(): void {
    this.#stopped = true;
    this.#tick?.cancel();
    this.#tick = undefined;
  }

  /** No further offer; resolves when what was under way is stored. Jobs held stay in the store. */
  async stop(): Promise<void> {
    this.stopOffering();
    await this.settled();
  }

  /** Resolves when every outcome so far is stored; undefined when all are. */
  settled(): Promise<void> | undefined {
    return this.#outcomes.settled();
  }
}
