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

/** Only a session that may outlive its connection has a reader, from before its first filter. */
export const logReaders = new SessionSlot<LogReader>();

/** What the sources of a session that read the log wait for. */
type SendOutcome = "handed" | "blocked" | "later";

/**
 * What a durable session is owed of the broadcast log beyond its window, in order. Lives with
 * the session, connected or away. What shared groups hand to the session goes through its `window` too.
 */
export class LogReader implements DeliverySource, Debt, Borrower {
  readonly window: LogWindow;
  readonly #owed = new OwedList();
  /** Copies of retained values, which go first; undefined when there are none. */
  #copies: OwedList | undefined;
  #end: Offset = 0;
  #heldFrom: Offset = Infinity;
  #loan: Loan | undefined;
  readonly #pages: LogPages;
  /** Other sources that send through `window` and wait for it. */
  readonly #others = new Set<DeliverySource>();
  #closed = false;

  constructor(
    readonly session: Session,
    private readonly broadcastLog: BroadcastLog,
    cursor: Offset,
    /** Sent before the broker was killed, maybe: goes with DUP (MQTT-3.3.1-1). */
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

  /** Messages owed and not on the wire, retained values aside. */
  get length(): number {
    return this.#owed.length;
  }

  get excess(): number {
    return this.session.outbox.excess;
  }

  /** The offset after the newest message that it was owed. */
  get end(): Offset {
    return this.#end;
  }

  /** Everything below `end` has left on this connection. */
  hasSent(end: Offset): boolean {
    return (this.#owed.firstOffset ?? end) >= end && this.hasSentCopies &&
      this.session.outbox.resent();
  }

  get hasSentCopies(): boolean {
    return this.#copies === undefined && !this.window.storing;
  }

  /** Messages from `offset` on wait for something that reaches the session by another way. */
  holdFrom(offset: Offset): void {
    this.#heldFrom = offset;
  }

  /**
   * One more message is owed. Past the session's bound the oldest ones go, unless the client reads.
   * Nothing is owed to a session that ended while the message was being stored.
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

  /** A retained value is older than the messages that wait, though its copy was written after them. */
  oweCopy(owed: Owed): void {
    if (this.#closed) return this.broadcastLog.settle(owed.offset);
    (this.#copies ??= new OwedList()).push(owed);
    this.session.outbox.charge(charged(owed));
    this.session.outbox.wake(this);
  }

  dropOldest(): void {
    shedForRoom(this.session, this.#context);
    this.#let(this.#take(this.#owed), undefined);
  }

  lost(): void {
    this.#context.counters.sessionDeliveriesDropped.add("storage_full");
  }

  /** The list whose first message is due. */
  get #due(): OwedList {
    return this.#copies ?? this.#owed;
  }

  #take(list = this.#due): Owed {
    const owed = list.shift();
    if (this.#copies?.length === 0) this.#copies = undefined;
    this.session.outbox.charge(-charged(owed));
    this.#loan?.taken();
    // Whoever holds later messages back waits for the earlier ones.
    if (this.#heldFrom < Infinity) this.session.outbox.roomMade();
    return owed;
  }

  /** Lets an owed message go as if it were acknowledged. */
  #let(owed: Owed, cause: DropCause | undefined): void {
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

  /** `later`: something else will wake the reader. */
  #step(owed: Owed): SendOutcome {
    if (this.window.full) {
      this.window.makeRoom();
      return "later";
    }
    const message = this.#pages.at(owed.offset);
    if (message === undefined) return "later";
    if (message === "gone") {
      // The log gave it away for room.
      this.#let(this.#take(), "storage_full");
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
      this.#let(this.#take(), undefined);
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
      // It is dropped for this subscriber only.
      this.#let(owed, "too_large");
    }
    return "handed";
  }

  #handUnacknowledged(
    owed: Owed,
    delivery: Delivery,
  ): SendOutcome {
    // Nothing overtakes what waits for its identifier to be stored.
    if (this.window.storing) return "later";
    const sent = this.session.outbox.sendUnacknowledged(delivery);
    if (sent) this.#context.counters.delivered++;
    this.#take();
    this.#let(owed, sent ? undefined : "too_large");
    return "handed";
  }

  /** `source` sends through `window` too, and is woken with the reader. */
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

  /** At the start: owed beyond the window. In order; the bound is not asked again until one is added. */
  restore(owed: Owed): void {
    if (owed.offset >= this.#end) this.#end = owed.offset + 1;
    this.#owed.push(owed);
    this.session.outbox.charge(charged(owed));
  }

  /** The session ended: nothing of the log is owed to it any more. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    while (this.#due.length > 0) this.broadcastLog.settle(this.#take().offset);
    this.#pages.close();
    this.window.close();
    this.session.outbox.removeSource(this);
  }
}
