import type { Offer, StoredSubscription } from "../../../storage/contract.ts";
import type { ClientLink, Delivery } from "../../session/link.ts";
import { Reason } from "../../refusals/reason.ts";
import type { Session } from "../../session/session.ts";
import { newEntry, type WindowEntry } from "../../session/window.ts";
import type { DeliverySource } from "../../session/outbox.ts";
import { HeldJobs, JobOrder, type LeasedJob, type LeaseTerms } from "./held_jobs.ts";
import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import { workerFilters } from "../../../topics/queue_filter.ts";

export type WorkerState = "away" | "idle" | "blocked" | "busy";

/** An MQTT or AMQP consumer of a work queue. */
export interface Worker {
  /** Only the worker pool may change the state. */
  state: WorkerState;
  /**
   * False once the worker accepts no more jobs. An unsubscribed worker stays in the pool until its
   * jobs have ended.
   */
  subscribed: boolean;
  readonly jobs: HeldJobs;
  /** True for AMQP consumers, and for MQTT workers that have set `saguin-prefetch`. */
  readonly prefetches: boolean;
  readonly full: boolean;
  /**
   * The free space, in bytes, that the worker's connection needs before the worker gets another
   * job. It is the size of the last job that did not fit, or 0 if the worker is not waiting for
   * space.
   */
  needed: number;
  /** The name under which the worker is shown to operators. */
  readonly holder: string;
  /**
   * True if the worker confirms the receipt of each job with a PUBACK, and answers later. The
   * visibility timeout of such a worker's job starts at the PUBACK.
   */
  readonly acknowledges: boolean;
  readonly live: boolean;
  /**
   * True if the worker's connection has capacity for a job. If the last job was too large for the
   * free space, this is false until that much space is free.
   */
  readonly hasRoom: boolean;
  fits(bytes: number): boolean;
  /**
   * The caller must have checked `fits(bytes)`. Returns false if the worker cannot accept the job
   * at all, for example because it exceeds the client's Maximum Packet Size.
   */
  send(job: LeasedJob, bytes: number): boolean;
  /** Asks the worker to notify the queue when it may have capacity for a job again. */
  waitForRoom(): void;
}

export interface WorkerEvents {
  readonly name: string;
  readonly terms: LeaseTerms;
  readonly policy: { readonly doneOn?: "answer" | "puback" };
  delivery(offer: Offer, worker: QueueWorker, deliveryId: string): Delivery;
  /** Called when the worker's session has been resumed or has free capacity again. */
  roomMade(worker: Worker): void;
  /**
   * Called when a worker sends the PUBACK for a job, even if the job has already been taken from
   * that worker.
   * @param refused true if the PUBACK has an error code
   */
  acknowledged(job: LeasedJob, refused: boolean): void;
}

/**
 * For each session, the line of workers that wait for a free in-flight slot, oldest first. A
 * session has one worker for each queue that it consumes. Only the first worker in the line may
 * take a free slot.
 *
 * Without the line, the fastest queue would take every slot. A queue that must first read its jobs
 * from storage would never get one.
 */
const waitingWorkers = new WeakMap<Session, Set<QueueWorker>>();

const jobOrders = new WeakMap<Session, JobOrder>();

/**
 * An MQTT session that consumes jobs from one work queue. The worker is in one of these states:
 * - `away`: offline, unsubscribed or not allowed to consume. Any state changes to `away` when the
 *   connection ends.
 * - `idle`: waiting for a job. The worker may have other jobs, if its prefetch allows more.
 * - `busy`: the worker has as many jobs as its prefetch or its connection's `JobLoad` allows.
 * - `blocked`: its connection has no capacity for the next job.
 */
export class QueueWorker implements DeliverySource, Worker {
  state: WorkerState = "away";
  /**
   * An unsubscribed worker stays in the pool until its jobs have ended, so that it can still
   * respond to them.
   */
  subscribed = true;
  /** The session's subscription to the queue, as it was at the last SUBSCRIBE. */
  subscription: StoredSubscription | undefined;
  readonly jobs: HeldJobs;
  /** The jobs whose PUBACK has not arrived on the current connection, by packet identifier. */
  readonly #unconfirmed = new TurnoverMap<number, LeasedJob>();
  needed = 0;
  /**
   * The client connection that is being closed because a job exceeded its Maximum Packet Size. No
   * more jobs are sent on that connection.
   */
  dismissed: ClientLink | undefined;
  /**
   * A session can consume several queues, but has only one limit on in-flight messages. When that
   * limit is reached, its workers wait in this line for the next free slot.
   */
  readonly #waiting: Set<QueueWorker>;

  constructor(readonly session: Session, private readonly events: WorkerEvents) {
    const order = jobOrders.getOrInsertComputed(session, () => new JobOrder());
    this.jobs = new HeldJobs(events.terms, order);
    this.#waiting = waitingWorkers.get(session) ?? new Set();
    waitingWorkers.set(session, this.#waiting);
  }

  readSubscription(): void {
    this.subscription = workerFilters(this.events.name)
      .map((filter) => this.session.subscriptions.get(filter)).find((each) => each !== undefined);
  }

  get acknowledges(): boolean {
    return this.events.policy.doneOn !== "puback";
  }

  get prefetches(): boolean {
    return this.subscription?.prefetch !== undefined;
  }

  get prefetch(): number {
    return this.subscription?.prefetch ?? 1;
  }

  /**
   * With `done_on: puback`, even a timed-out job counts until its PUBACK arrives. This keeps a hung
   * worker from getting more jobs.
   */
  get full(): boolean {
    return (this.acknowledges ? this.jobs.size : this.#unconfirmed.size) >= this.prefetch;
  }

  get live(): boolean {
    const { link, access } = this.session;
    return this.subscribed && link !== undefined && link !== this.dismissed &&
      (link.level === 5 || !this.acknowledges) &&
      (access === undefined || access.mayConsume(this.events.name));
  }

  get hasRoom(): boolean {
    return this.session.outbox.canSend() && this.fits(this.needed);
  }

  get #hasTurn(): boolean {
    return this.#waiting.size === 0 || this.#waiting.values().next().value === this;
  }

  endTurn(): void {
    if (this.#waiting.delete(this) && this.#waiting.size > 0) this.session.outbox.roomMade();
  }

  get holder(): string {
    return this.session.clientId;
  }

  fits(bytes: number): boolean {
    return this.#hasTurn && this.session.outbox.fits(bytes);
  }

  send(job: LeasedJob, bytes: number): boolean {
    const { session, events } = this;
    const { offer } = job;
    const delivery = events.delivery(offer, this, job.deliveryId);
    const entry = newEntry(this, offer.offset, delivery, bytes, session.outbox.window.nextId());
    if (session.outbox.send(entry)) {
      this.#unconfirmed.set(entry.packetId, job);
      this.endTurn();
      return true;
    }
    // The job exceeds the client's Maximum Packet Size, so disconnect the client with that reason.
    this.dismissed = session.link;
    session.outbox.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `job ${offer.offset} of queue ${events.name} is larger than the Maximum Packet Size ` +
        "of this client",
    });
    return false;
  }

  waitForRoom(): void {
    this.#waiting.add(this);
    if (this.hasRoom) this.session.outbox.wait(this);
    else this.session.outbox.park(this);
  }

  pump(): void {
    this.events.roomMade(this);
  }

  acknowledged({ packetId }: WindowEntry, refused = false): void {
    const job = this.#unconfirmed.get(packetId);
    if (job === undefined) return;
    this.#unconfirmed.delete(packetId);
    this.events.acknowledged(job, refused);
  }

  disconnected(): void {
    this.dismissed = this.jobs.ackedInLull = undefined;
    this.#unconfirmed.clear();
  }

  /**
   * Always returns false, because a job is never resent when a session is resumed. The job went
   * back to the queue when the connection closed, and another worker may have it now (MQTT 5
   * section 4.8.2).
   */
  resend(_entry: WindowEntry): boolean {
    return false;
  }
}

/** The worker pool of one queue. It decides which worker gets the next job. */
export class Workers {
  readonly #bySession = new Map<Session, QueueWorker>();
  /** The worker that has waited longest comes first. */
  readonly #idle = new Set<Worker>();
  /**
   * The idle MQTT workers whose sessions have a free in-flight slot reserved for this queue. Each
   * of these workers had to wait for a slot.
   */
  readonly #unblocked = new Set<QueueWorker>();
  /** The workers whose connections take no other job, so that they can take a suspected one. */
  readonly #reserved = new Set<Worker>();
  /** How often the queue has had no job for a worker that waited. */
  lulls = 0;

  get(session: Session): QueueWorker | undefined {
    return this.#bySession.get(session);
  }

  get size(): number {
    return this.#bySession.size;
  }

  get someIdle(): boolean {
    return this.#idle.size > 0;
  }

  add(worker: QueueWorker): void {
    this.#bySession.set(worker.session, worker);
    worker.session.outbox.addSource(worker);
  }

  forget(worker: Worker): void {
    this.put(worker, "away");
    if (!(worker instanceof QueueWorker)) return;
    this.#bySession.delete(worker.session);
    worker.session.outbox.removeSource(worker);
  }

  /** Sets the state of `worker`, and puts it behind the workers that are already in that state. */
  put(worker: Worker, state: WorkerState): void {
    this.#idle.delete(worker);
    if (worker instanceof QueueWorker) {
      if (state === "idle" && worker.state === "blocked") this.#unblocked.add(worker);
      else if (state !== "idle") this.#unblocked.delete(worker);
      if (state === "away" || state === "busy") worker.endTurn();
    }
    worker.state = state;
    worker.needed = 0;
    if (state === "idle") this.#idle.add(worker);
    else if (state !== "busy" || worker.full) this.#release(worker);
  }

  /** The worker is served again when its connection holds fewer than `most` jobs. */
  reserve(worker: Worker, most: number): void {
    this.put(worker, "busy");
    this.#reserved.add(worker);
    worker.jobs.load.reserve(worker, most);
  }

  /** Called when the job for which connections were reserved has found a worker. */
  endReservations(): void {
    if (this.#reserved.size === 0) return;
    for (const worker of this.#reserved) this.#release(worker);
  }

  #release(worker: Worker): void {
    if (this.#reserved.size > 0 && this.#reserved.delete(worker)) worker.jobs.load.release(worker);
  }

  /**
   * Called when this queue has no job to send, so that the sessions' other queues get the slots.
   */
  endTurns(): void {
    if (this.someIdle) {
      this.lulls++;
      this.endReservations();
    }
    if (this.#unblocked.size === 0) return;
    for (const worker of this.#unblocked) worker.endTurn();
    this.#unblocked.clear();
  }

  /**
   * Returns the worker that gets the next job, or undefined if none is ready. The search marks
   * unavailable workers as `away`, and workers with a full connection as `blocked`.
   */
  next(): Worker | undefined {
    for (const worker of this.#idle) {
      if (this.#mayServe(worker)) return worker;
    }
    return undefined;
  }

  #mayServe(worker: Worker): boolean {
    if (!worker.live) this.put(worker, "away");
    else if (worker.full) this.put(worker, "busy");
    else if (!worker.jobs.load.admits(worker)) {
      this.put(worker, "busy");
      worker.jobs.load.wait(worker);
    } else if (!worker.hasRoom) this.block(worker, worker.needed);
    else return true;
    return false;
  }

  /** The worker is served again when it has capacity for `needed` bytes. */
  block(worker: Worker, needed: number): void {
    this.put(worker, "blocked");
    worker.needed = needed;
    worker.waitForRoom();
  }
}
