import { type Message, NO_HEADERS, type Offset, recordSize } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { isExpired, remainingExpiry } from "../session/delivery.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import { shedAtOnce, shedForRoom } from "../session/shed.ts";
import { ENTRY_BYTES, type WindowEntry } from "../session/window.ts";
import { SessionSlot } from "../session/slot.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import { Fifo } from "../../platform/fifo.ts";
import { type Borrower, Loan } from "../bursts.ts";
import { logReaders } from "./log_reader.ts";

/** A broadcast that waits in memory for room. */
interface QueuedDelivery {
  readonly message: Message;
  readonly grant: SubscriptionGrant;
  readonly qos: 0 | 1 | 2;
  /** The session's filters when `grant` was asked. */
  readonly filterVersion: number;
  readonly bytes: number;
  /** What the session is owed of the log below this offset came before it. */
  readonly logEnd: Offset;
}

/** A place among the broadcasts of one session, which reach it from memory and through the log. */
export interface Mark {
  /** Deliveries that had to wait in memory before it, since the session began. */
  readonly queued: number;
  readonly logEnd: Offset;
}

/** Every session of the registry has one. */
export const liveQueues = new SessionSlot<LiveQueue>();

/**
 * Broadcast deliveries that live in memory only: QoS 0 to anybody, and everything to a session
 * that ends with its connection. Bounded by `limits.session_queue_bytes`, and by `Bursts` while the client
 * reads. Nothing of the log overtakes them, and a retained publish overtakes nothing of the log: the last
 * value of a topic arrives last, whatever its QoS.
 */
export class LiveQueue implements DeliverySource, Borrower {
  readonly #waiting = new Fifo<QueuedDelivery>();
  /** Deliveries that have left `#waiting`. */
  #taken = 0;
  #bytes = 0;
  /** Retained values are sent here: what came later waits. */
  #held: Mark | undefined;
  #loan: Loan | undefined;

  constructor(private readonly session: Session, private readonly context: Context) {
    session.outbox.addSource(this);
  }

  /** Deliveries waiting for room. */
  get length(): number {
    return this.#waiting.length;
  }

  get excess(): number {
    return this.session.outbox.excess;
  }

  /** The place behind everything that has come so far. */
  get mark(): Mark {
    return { queued: this.#taken + this.length, logEnd: this.#logEnd };
  }

  get #logEnd(): Offset {
    return logReaders.of(this.session)?.end ?? 0;
  }

  /** Everything before `mark` has left. */
  hasSent({ queued, logEnd }: Mark): boolean {
    return this.#taken >= queued && this.#logHasSent(logEnd);
  }

  #logHasSent(end: Offset): boolean {
    return logReaders.of(this.session)?.hasSent(end) ?? true;
  }

  /** Nothing behind `mark` leaves, from memory or from the log; undefined lets everything go on. */
  holdAt(mark: Mark | undefined): void {
    if (mark === this.#held) return;
    this.#held = mark;
    this.#moved();
  }

  /** The front of the queue is another: the log and retained values may have waited for that. */
  #moved(): void {
    const end = Math.min(this.#held?.logEnd ?? Infinity, this.#waiting.peek()?.logEnd ?? Infinity);
    logReaders.of(this.session)?.holdFrom(end);
    this.session.outbox.roomMade();
  }

  /** Whether what stands at the front may leave now. */
  #mayLeave(message: Message, qos: 0 | 1 | 2, bytes: number, logEnd: Offset): boolean {
    const { outbox } = this.session;
    if (this.#held !== undefined && this.#taken >= this.#held.queued) return false;
    if (message.retain && !this.#logHasSent(logEnd)) return false;
    return outbox.canSend() && (qos === 0 || outbox.fits(bytes));
  }

  /** Delivers now, or keeps for later, or drops and counts. */
  offer(message: Message, grant: SubscriptionGrant, qos: 0 | 1 | 2): void {
    const { session, context } = this;
    if (session.link === undefined || !session.mayRead(message.topic, undefined)) return;
    const bytes = recordSize(message);
    if (this.length === 0 && this.#mayLeave(message, qos, bytes, Infinity)) {
      return this.#send(message, grant, qos, bytes);
    }
    const loan = this.#loan ??= new Loan(context.bursts, this, session.outbox, ENTRY_BYTES);
    const charged = bytes + ENTRY_BYTES;
    const outbound = session.link.buffered + this.#bytes + charged;
    if (qos === 0 && outbound > session.outbox.queueBytes / 2 && !loan.granted) {
      return shedAtOnce(session, message.topic, context);
    }
    const { filterVersion } = session;
    this.#waiting.push({ message, grant, qos, filterVersion, bytes, logEnd: this.#logEnd });
    this.#charge(charged);
    if (this.length === 1) this.#moved();
    if (this.excess > 0) loan.added(message, bytes);
    session.outbox.wait(this);
  }

  dropOldest(): void {
    const { qos, message } = this.#take();
    if (qos === 0) shedAtOnce(this.session, message.topic, this.context);
    else shedForRoom(this.session, this.context);
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.session.outbox.charge(bytes);
  }

  #take(): QueuedDelivery {
    const waiting = this.#waiting.shift()!;
    this.#taken++;
    this.#charge(-(waiting.bytes + ENTRY_BYTES));
    this.#loan!.taken();
    this.#moved();
    return waiting;
  }

  #send(message: Message, grant: SubscriptionGrant, qos: 0 | 1 | 2, bytes: number): void {
    const { session, context } = this;
    const hasExpiry = message.properties.messageExpiry !== undefined;
    const now = hasExpiry ? context.clock.wall() : 0n;
    if (hasExpiry && isExpired(message, now)) {
      context.counters.deliveriesExpired++;
      return;
    }
    const delivery = {
      message,
      qos,
      retain: grant.retainAsPublished && message.retain,
      identifiers: grant.identifiers,
      labels: NO_HEADERS,
      expiry: hasExpiry ? remainingExpiry(message, now) : undefined,
    };
    // A broadcast larger than this subscriber takes is dropped for it alone.
    const sent = qos === 0
      ? session.outbox.sendUnacknowledged(delivery)
      : session.outbox.send(this, 0, 0, delivery, bytes) !== undefined;
    if (sent) context.counters.delivered++;
    else context.counters.sessionDeliveriesDropped.add("too_large");
  }

  pump(): void {
    for (let sent = 0; sent < QUANTUM && this.length > 0; sent++) {
      const { message, qos, bytes, logEnd } = this.#waiting.peek()!;
      if (!this.#mayLeave(message, qos, bytes, logEnd)) return this.session.outbox.park(this);
      this.#sendWaiting(this.#take());
    }
    if (this.length > 0) this.session.outbox.wait(this);
  }

  /** Nothing is delivered that was unsubscribed from, or withdrawn, meanwhile. */
  #sendWaiting({ message, grant, qos, filterVersion, bytes }: QueuedDelivery): void {
    if (filterVersion === this.session.filterVersion) return this.#send(message, grant, qos, bytes);
    const now = this.session.grant(message);
    if (now === undefined || !this.session.mayRead(message.topic, undefined)) return;
    this.#send(message, now, Math.min(now.qos, qos) as 0 | 1 | 2, bytes);
  }

  /** The connection went: what waited was for it. */
  clear(): void {
    while (this.length > 0) this.#take();
    this.#loan = undefined;
  }

  acknowledged(_entry: WindowEntry): void {}

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  resend(_entry: WindowEntry): boolean {
    return true;
  }
}
