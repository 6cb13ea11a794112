import type { Timer } from "../../platform/timers.ts";
import type { Offer } from "../../storage/contract.ts";
import type { ClientLink, Delivery } from "../session/link.ts";
import { Reason } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import type { DeliverySource } from "../session/outbox.ts";

/**
 * A job that is assigned to a worker. The assignment (lease) begins when the job is sent. It ends
 * when the worker responds, the visibility timeout runs out, or the connection closes.
 */
export interface LeasedJob {
  readonly offer: Offer;
  /**
   * The Correlation Data of this delivery, as text. It is random, and different for each attempt.
   */
  readonly deliveryId: string;
  readonly worker: Worker;
  /** The time at which the job was sent to the worker, in ms on the monotonic clock. */
  readonly offeredAt: number;
  /**
   * True once the worker's PUBACK for the job has arrived. From then on, the delivery counts as an
   * attempt and the visibility timeout is running.
   */
  acknowledged: boolean;
  /**
   * True if the worker's PUBACK has just arrived and the job's attempt counter has not been
   * increased in storage yet.
   */
  uncounted: boolean;
  timeout: Timer | undefined;
  /**
   * The time at which the job goes back to the queue unless the worker responds, in ms on the
   * monotonic clock. It is set when the visibility timeout starts.
   */
  until: number;
}

export type WorkerState = "away" | "idle" | "due" | "blocked" | "busy";

/** An MQTT or AMQP consumer of a work queue. A worker processes at most one job at a time. */
export interface Worker {
  /**
   * The worker's scheduling state, such as idle or busy. Only the worker pool may change the state.
   */
  state: WorkerState;
  /**
   * False once the worker accepts no more jobs. An unsubscribed worker stays in the pool until its
   * current job has ended.
   */
  subscribed: boolean;
  held: LeasedJob | undefined;
  /**
   * The free space, in bytes, that the worker's connection needs before the worker gets another
   * job. It is the size of the last job that did not fit, or 0 if the worker is not waiting for
   * space.
   */
  needed: number;
  /** The name under which the worker is shown to operators. */
  readonly holder: string;
  /**
   * True if the worker confirms the receipt of each job, as MQTT does with PUBACK. For such a
   * worker, a delivery counts as an attempt only after the confirmation.
   */
  readonly acknowledges: boolean;
  /** True if the worker can currently be offered jobs. */
  readonly live: boolean;
  /**
   * True if the worker's connection has capacity for a job. After a job did not fit, this stays
   * false until a job of that size fits.
   */
  readonly hasRoom: boolean;
  fits(bytes: number): boolean;
  /**
   * Sends a job to the worker. The caller must have checked `fits(bytes)`. Returns false if the
   * worker cannot accept the job at all, for example because it exceeds the client's Maximum Packet
   * Size.
   */
  send(offer: Offer, deliveryId: string, bytes: number): boolean;
  /** Asks the worker to notify the queue when it may have capacity for a job again. */
  waitForRoom(): void;
}

/** The part of a queue channel that an MQTT worker needs: the queue's name and its callbacks. */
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
  /**
   * Called when a worker sends the PUBACK for a job, even if the job has already been taken from
   * that worker.
   */
  acknowledged(worker: QueueWorker, entry: WindowEntry): void;
}

/**
 * An MQTT session that consumes jobs from one work queue. The worker is in one of these states:
 * - `away`: offline, unsubscribed or not allowed to consume. Any state changes to `away` when the
 *   connection ends.
 * - `idle`: waiting for a job, and served at the next run of the dispatch timer. A worker starts as
 *   `idle` when it subscribes or reconnects.
 * - `due`: served at once, because it has just responded to a job or has capacity again. It becomes
 *   `idle` if no job is available.
 * - `busy`: processing a job.
 * - `blocked`: its connection has no capacity for the next job.
 */
export class QueueWorker implements DeliverySource, Worker {
  readonly acknowledges = true;
  state: WorkerState = "away";
  /**
   * False once the session has unsubscribed. The worker stays in the pool until its current job has
   * ended, so that it can still respond to that job.
   */
  subscribed = true;
  held: LeasedJob | undefined;
  needed = 0;
  /**
   * The client connection that is being closed because a job exceeded its Maximum Packet Size. No
   * more jobs are sent on that connection.
   */
  dismissed: ClientLink | undefined;

  constructor(readonly session: Session, private readonly events: WorkerEvents) {}

  /**
   * True if jobs can be sent to the session. The session must be subscribed, connected, and allowed
   * by the ACL to consume. It must also use MQTT 5, because an MQTT 3.1.1 client cannot respond to
   * a job.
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
  /**
   * The workers that are waiting for a job, in FIFO order, so that the worker that has waited
   * longest is served first.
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
   * Changes every worker in the state `due` (to be served at once) to `idle` (served later, by a
   * timer). Called when the queue has no job to send. These workers go to the end of the list of
   * idle workers.
   */
  allIdle(): void {
    for (const worker of this.#due) this.put(worker, "idle");
  }

  /**
   * Returns the worker that gets the next job, or undefined if none is ready. Workers that have
   * just finished a job come before idle ones. The search marks unavailable workers as `away`, and
   * workers with a full connection as `blocked`.
   * @param ticking true if idle workers can be chosen too; they are served only after the queue's
   *   timer has fired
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
   * Sets aside a worker that has too many messages in flight or a full socket buffer. The worker is
   * served again when it has capacity for `needed` bytes.
   */
  block(worker: Worker, needed: number): void {
    this.put(worker, "blocked");
    worker.needed = needed;
    worker.waitForRoom();
  }
}
