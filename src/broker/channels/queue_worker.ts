import type { Timer } from "../../platform/timers.ts";
import type { Offer } from "../../storage/contract.ts";
import type { ClientLink, Delivery } from "../session/link.ts";
import { Reason } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import type { DeliverySource } from "../session/outbox.ts";

/**
 * A job that a worker holds. The lease lasts from the offer until the worker's response, the
 * visibility timeout, or the end of the connection.
 */
export interface LeasedJob {
  readonly offer: Offer;
  /**
   * The Correlation Data of this delivery, as text. It is random, and different for each attempt.
   */
  readonly deliveryId: string;
  readonly worker: Worker;
  /** The time of the offer, in ms on the monotonic clock. */
  readonly offeredAt: number;
  /**
   * True once the PUBACK has arrived, so that the attempt counts and the visibility timeout is
   * running.
   */
  acknowledged: boolean;
  /** True if the PUBACK has just arrived and the attempt has not been recorded in the store yet. */
  uncounted: boolean;
  timeout: Timer | undefined;
  /**
   * The time in ms on the monotonic clock at which the visibility timeout ends. It is set together
   * with `timeout`.
   */
  until: number;
}

export type WorkerState = "away" | "idle" | "due" | "blocked" | "busy";

/** A consumer in a queue's worker pool, of any protocol. It holds at most one job at a time. */
export interface Worker {
  /** The worker's state in the pool. Only `Workers` changes it. */
  state: WorkerState;
  /**
   * False once the worker accepts no more jobs. It stays in the pool for as long as it holds one.
   */
  subscribed: boolean;
  held: LeasedJob | undefined;
  /** The size in bytes of the job that the worker had no capacity for, or 0 if there is none. */
  needed: number;
  /** The name under which the worker is shown to operators. */
  readonly holder: string;
  /**
   * True if the worker confirms the receipt of a job. The attempt then counts only from that
   * confirmation.
   */
  readonly acknowledges: boolean;
  /** True if the worker can currently be offered jobs. */
  readonly live: boolean;
  /**
   * True if the worker has capacity for a job. If an earlier job did not fit, the capacity must be
   * at least `needed` bytes.
   */
  readonly hasRoom: boolean;
  fits(bytes: number): boolean;
  /**
   * Sends a job for which the worker has capacity. Returns false if this job can never be sent to
   * this worker.
   */
  send(offer: Offer, deliveryId: string, bytes: number): boolean;
  /**
   * Makes a worker without capacity call its queue's `roomMade` when capacity may have become free.
   */
  waitForRoom(): void;
}

/** The members of a queue channel that a `QueueWorker` uses. */
export interface WorkerEvents {
  /** The name of the queue. */
  readonly name: string;
  /** Builds the PUBLISH that offers a job to an MQTT session. */
  delivery(
    offer: Offer,
    session: Session,
    deliveryId: string,
  ): Delivery;
  /** Called when the worker's session has been resumed or has free capacity again. */
  roomMade(worker: Worker): void;
  /** Called on the PUBACK of a job's delivery, even if that delivery has already ended. */
  acknowledged(worker: QueueWorker, entry: WindowEntry): void;
}

/**
 * An MQTT session in the worker pool of one queue. It has these states:
 *
 * ```
 *          join, resume           tick             offer sent
 *    away -------------> idle ------------.  .----------------> busy
 *     ^                   ^               v  |                   |
 *     |                   '--- nothing -- due <---- answer ------'
 *     | connection ended      to offer    ^ |
 *     '---- (any state)       room made --' '--> blocked (no room)
 * ```
 * A `due` worker is served at once, and an `idle` worker at the next tick.
 */
export class QueueWorker implements DeliverySource, Worker {
  readonly acknowledges = true;
  state: WorkerState = "away";
  /**
   * False once the session has unsubscribed. The worker stays in the pool while it holds a job,
   * which it may still answer.
   */
  subscribed = true;
  held: LeasedJob | undefined;
  needed = 0;
  /**
   * The connection that is being closed because a job was too large for it. It is offered no more
   * jobs.
   */
  dismissed: ClientLink | undefined;

  constructor(readonly session: Session, private readonly events: WorkerEvents) {}

  /**
   * True if the session can be offered jobs: it is subscribed, connected with MQTT 5 (3.1.1 cannot
   * respond to jobs), and permitted to consume. A worker without that permission is checked again
   * after a reload of the ACL file.
   */
  get live(): boolean {
    const { link, access } = this.session;
    return this.subscribed && link !== undefined && link !== this.dismissed && link.level === 5 &&
      (access === undefined || access.mayConsume(this.events.name));
  }

  get hasRoom(): boolean {
    return this.session.outbox.canSend() && this.session.outbox.fits(this.needed);
  }

  get holder(): string {
    return this.session.clientId;
  }

  fits(bytes: number): boolean {
    return this.session.outbox.fits(bytes);
  }

  send(offer: Offer, deliveryId: string, bytes: number): boolean {
    const { session, events } = this;
    const delivery = events.delivery(offer, session, deliveryId);
    if (session.outbox.send(this, offer.offset, offer.epoch, delivery, bytes) !== undefined) {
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
    this.session.outbox.wait(this);
  }

  pump(): void {
    this.events.roomMade(this);
  }

  acknowledged(entry: WindowEntry): void {
    this.events.acknowledged(this, entry);
  }

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  /**
   * Never resends a job. It was requeued when the connection closed, and another worker may have it
   * (MQTT 5 section 4.8.2).
   */
  resend(_entry: WindowEntry): boolean {
    return false;
  }
}

/** The worker pool of one queue. It decides which worker gets the next job. */
export class Workers {
  readonly #bySession = new Map<Session, QueueWorker>();
  /**
   * The idle workers in FIFO order, so that the one that has waited longest is served first. `#due`
   * is ordered the same way.
   */
  readonly #idle = new Set<Worker>();
  readonly #due = new Set<Worker>();

  get(session: Session): QueueWorker | undefined {
    return this.#bySession.get(session);
  }

  /** The number of MQTT sessions in the pool. */
  get size(): number {
    return this.#bySession.size;
  }

  get someIdle(): boolean {
    return this.#idle.size > 0;
  }

  get someDue(): boolean {
    return this.#due.size > 0;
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
    this.#due.delete(worker);
    worker.state = state;
    worker.needed = 0;
    if (state === "idle") this.#idle.add(worker);
    else if (state === "due") this.#due.add(worker);
  }

  /**
   * Makes all `due` workers wait for the next tick, behind the idle ones. It is called when no job
   * can be offered.
   */
  allIdle(): void {
    for (const worker of this.#due) this.put(worker, "idle");
  }

  /**
   * Returns the worker to serve next: a `due` one first, and an idle one only during a tick.
   * Workers that are found offline or without capacity are moved to `away` or `blocked`. The
   * returned worker keeps its state until `put` changes it.
   */
  next(ticking: boolean): Worker | undefined {
    for (const worker of this.#due) {
      if (this.#mayServe(worker)) return worker;
    }
    if (!ticking) return undefined;
    for (const worker of this.#idle) {
      if (this.#mayServe(worker)) return worker;
    }
    return undefined;
  }

  #mayServe(worker: Worker): boolean {
    if (!worker.live) this.put(worker, "away");
    else if (!worker.hasRoom) this.block(worker, worker.needed);
    else return true;
    return false;
  }

  /**
   * Blocks a worker whose window or socket buffer is full. It becomes `due` again when it has
   * capacity for `needed` bytes.
   */
  block(worker: Worker, needed: number): void {
    this.put(worker, "blocked");
    worker.needed = needed;
    worker.waitForRoom();
  }
}
