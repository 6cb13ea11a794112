import type { Message, Offset } from "../../storage/record.ts";
import { NO_HEADERS } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { DropCause } from "../counters.ts";
import { isExpired, remainingExpiry } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import type { BroadcastLog, Debt } from "./log.ts";
import { LogPages } from "./log_pages.ts";
import { LogWindow } from "./log_window.ts";
import { charged, type Owed, OWED_BYTES, OwedList } from "./owed.ts";
import type { Session } from "../session/session.ts";
import { shedForRoom } from "../session/shed.ts";
import type { WindowEntry } from "../session/window.ts";
import { SessionSlot } from "../session/slot.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import { type Borrower, Loan } from "../bursts.ts";

/**
 * Holds each session's `LogReader`. Only a durable session has one, and it is created before the
 * session's first subscription.
 */
export const logReaders = new SessionSlot<LogReader>();

/**
 * The result of one attempt to send a log message: it was dealt with ("handed"), the in-flight
 * window is full ("blocked"), or it waits for a storage operation ("later").
 */
type SendOutcome = "handed" | "blocked" | "later";

/**
 * Queues the broadcast log messages that a durable session has not been sent yet, and sends them in
 * order. It exists as long as the session does, connected or offline. Messages that shared groups
 * assign to the session also go through its `window`.
 */
export class LogReader implements DeliverySource, Debt, Borrower {
  readonly window: LogWindow;
  readonly #owed = new OwedList();
  /**
   * The log copies of retained messages for this session, which are sent first. Undefined if there
   * are none.
   */
  #copies: OwedList | undefined;
  #end: Offset = 0;
  #heldFrom: Offset = Infinity;
  #loan: Loan | undefined;
  readonly #pages: LogPages;
  /** The other sources that send through `window` and must be woken when it has capacity. */
  readonly #others = new Set<DeliverySource>();
  #closed = false;

  constructor(
    readonly session: Session,
    private readonly broadcastLog: BroadcastLog,
    cursor: Offset,
    /**
     * Messages below this offset may have been sent before the broker was killed, so they get the
     * DUP flag (MQTT-3.3.1-1).
     */
    private readonly maybeSentBelow: Offset = 0,
  ) {
    this.#pages = new LogPages(broadcastLog, session.clientId, () => session.outbox.wake(this));
    this.window = new LogWindow(
      session,
      broadcastLog,
      cursor,
      () => Math.min(this.#owed.firstOffset ?? Infinity, this.#copies?.firstOffset ?? Infinity),
      () => this.#roomMade(),
    );
    session.outbox.addSource(this);
  }

  get #context(): Context {
    return this.broadcastLog.context;
  }

  /**
   * The number of pending messages that are not yet in flight, without the copies of retained
   * messages.
   */
  get length(): number {
    return this.#owed.length;
  }

  get excess(): number {
    return this.session.outbox.excess;
  }

  /** The offset after the newest message that was ever queued for this session. */
  get end(): Offset {
    return this.#end;
  }

  /**
   * Returns true if every pending message below the offset `end` has been sent on the current
   * connection.
   */
  hasSent(end: Offset): boolean {
    return (this.#owed.firstOffset ?? end) >= end && this.hasSentCopies &&
      this.session.outbox.resent();
  }

  get hasSentCopies(): boolean {
    return this.#copies === undefined && !this.window.storing;
  }

  /**
   * Pauses the messages from `offset` on, so that earlier messages from another source reach the
   * session first.
   */
  holdFrom(offset: Offset): void {
    this.#heldFrom = offset;
  }

  /**
   * Queues a log message for the session. Above the session's limit the oldest messages are
   * dropped, unless the client is reading and can borrow burst memory. Queues nothing if the
   * session ended while the message was being stored.
   */
  owe(owed: Owed): void {
    if (this.#closed) return this.broadcastLog.settle(owed.offset);
    const { session } = this;
    this.restore(owed);
    if (this.excess > 0) {
      this.#loan ??= new Loan(this.#context.bursts, this, session.outbox, OWED_BYTES);
      this.#loan.added(owed.offset, owed.bytes);
    }
    if (session.link !== undefined) session.outbox.wait(this);
  }

  /**
   * Queues the log copy of a retained message ahead of the other pending messages. The retained
   * message is older than they are, although its copy was written later.
   */
  oweCopy(owed: Owed): void {
    if (this.#closed) return this.broadcastLog.settle(owed.offset);
    (this.#copies ??= new OwedList()).push(owed);
    this.session.outbox.charge(charged(owed));
    this.session.outbox.wake(this);
  }

  dropOldest(): void {
    shedForRoom(this.session, this.#context);
    this.#release(this.#take(this.#owed), undefined);
  }

  lost(): void {
    this.#context.counters.sessionDeliveriesDropped.add("storage_full");
  }

  /** The list that holds the next message to send. */
  get #due(): OwedList {
    return this.#copies ?? this.#owed;
  }

  #take(list = this.#due): Owed {
    const owed = list.shift();
    if (this.#copies?.length === 0) this.#copies = undefined;
    this.session.outbox.charge(-charged(owed));
    this.#loan?.taken();
    // Wake the source that paused later messages, because it waits for the earlier ones to be sent.
    if (this.#heldFrom < Infinity) this.session.outbox.roomMade();
    return owed;
  }

  /**
   * Releases a pending message as if it had been acknowledged. If `cause` is given, counts it as
   * dropped.
   */
  #release(owed: Owed, cause: DropCause | undefined): void {
    if (cause !== undefined) this.#context.counters.sessionDeliveriesDropped.add(cause);
    this.broadcastLog.settle(owed.offset);
    this.window.moved();
  }

  // ----------------------------------------------------------------------------------- delivering

  pump(): void {
    const { session } = this;
    for (let sent = 0; sent < QUANTUM; sent++) {
      const owed = this.#due.first;
      if (this.#closed) return;
      if (owed === undefined) return this.#wakeOthers();
      if (this.#copies === undefined && owed.offset >= this.#heldFrom) {
        return session.outbox.park(this);
      }
      if (!session.outbox.canSend()) break;
      const outcome = this.#step(owed);
      if (outcome === "later") return;
      if (outcome === "blocked") break;
    }
    if (this.#due.length > 0) session.outbox.wait(this);
    else this.#wakeOthers();
  }

  /**
   * Tries to send one pending message. "later" means that a storage read or write will wake the
   * reader when it finishes.
   */
  #step(owed: Owed): SendOutcome {
    if (this.window.full) {
      this.window.makeRoom();
      return "later";
    }
    const message = this.#pages.at(owed.offset);
    if (message === undefined) return "later";
    if (message === "gone") {
      // The message was evicted from the log to free space.
      this.#release(this.#take(), "storage_full");
      return "handed";
    }
    return this.#hand(owed, message);
  }

  #hand(owed: Owed, message: Message): SendOutcome {
    const { session } = this;
    const grant = session.mayRead(message.topic, undefined) ? session.grant(message) : undefined;
    const now = message.properties.messageExpiry === undefined ? 0n : this.#context.clock.wall();
    if (grant === undefined || (now !== 0n && isExpired(message, now))) {
      if (grant !== undefined) this.#context.counters.deliveriesExpired++;
      this.#release(this.#take(), undefined);
      return "handed";
    }
    const qos = Math.min(grant.qos, message.qos) as 0 | 1 | 2;
    const delivery = {
      message,
      qos,
      retain: message.retain && (message.onlyFor !== "" || grant.retainAsPublished),
      identifiers: grant.identifiers,
      labels: NO_HEADERS,
      expiry: now === 0n ? undefined : remainingExpiry(message, now),
    };
    if (qos === 0) return this.#handUnacknowledged(owed, delivery);
    if (!session.outbox.fits(owed.bytes)) return "blocked";
    const { offset, bytes } = this.#take();
    const dup = offset < this.maybeSentBelow;
    if (this.window.hand({ offset, bytes, delivery, dup, group: undefined, returned: false })) {
      this.#context.counters.delivered++;
    } else {
      // The message is too large, and is dropped for this subscriber only.
      this.#release(owed, "too_large");
    }
    return "handed";
  }

  #handUnacknowledged(
    owed: Owed,
    delivery: Delivery,
  ): SendOutcome {
    // Do not overtake deliveries that wait for their packet identifiers to be stored.
    if (this.window.storing) return "later";
    const sent = this.session.outbox.sendUnacknowledged(delivery);
    if (sent) this.#context.counters.delivered++;
    this.#take();
    this.#release(owed, sent ? undefined : "too_large");
    return "handed";
  }

  /**
   * Registers another source that sends through `window`, so that it is woken together with this
   * reader.
   */
  addSource(source: DeliverySource): void {
    this.#others.add(source);
  }

  removeSource(source: DeliverySource): void {
    this.#others.delete(source);
  }

  #roomMade(): void {
    if (this.#closed) return;
    if (this.#due.length > 0) this.session.outbox.wait(this);
    this.session.outbox.roomMade();
    this.#wakeOthers();
  }

  #wakeOthers(): void {
    for (const source of this.#others) this.session.outbox.wait(source);
  }

  detached(): void {
    this.#pages.clear();
  }

  // ---------------------------------------------------------------- the window, as a source of it

  acknowledged(entry: WindowEntry): void {
    this.window.acknowledged(entry);
  }

  received(entry: WindowEntry, proceed: () => void): void {
    this.window.received(entry, proceed);
  }

  resend(entry: WindowEntry): boolean {
    return this.window.resend(entry);
  }

  // --------------------------------------------------------------------------------- start and end

  /**
   * Adds a pending message without checking the session's limit. Startup uses it to restore the
   * queue, and the limit is enforced again when the next new message arrives.
   */
  restore(owed: Owed): void {
    if (owed.offset >= this.#end) this.#end = owed.offset + 1;
    this.#owed.push(owed);
    this.session.outbox.charge(charged(owed));
  }

  /** Releases all of the session's pending log messages. Call it when the session ends. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    while (this.#due.length > 0) this.broadcastLog.settle(this.#take().offset);
    this.#pages.close();
    this.window.close();
    this.session.outbox.removeSource(this);
  }
}
