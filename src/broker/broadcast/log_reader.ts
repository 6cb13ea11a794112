import type { Message, Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { BroadcastLog, MemoryRecipient, Recipient } from "./log.ts";
import { LogPages } from "./log_pages.ts";
import { charged, EXPIRED_KEPT_MS, type Owed, OWED_BYTES, OwedList } from "./owed.ts";
import type { Session } from "../session/session.ts";
import { shedForRoom } from "../session/shed.ts";
import { SessionSlot } from "../session/slot.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import type { LogQueue } from "../room/absent_queues.ts";
import { type Borrower, Loan } from "../room/loan.ts";
import type { SessionStore } from "../../storage/contract.ts";
import type { RowWriter } from "../session/row_writer.ts";
import type { StoredQueue } from "../session/log_rows.ts";
import { Outgoing } from "../session/outgoing.ts";
import { admit, arrivesAtOnce, type MessageSource, send } from "../session/sending.ts";

/** A persistent session gets its reader before its first subscription. */
export const logReaders = new SessionSlot<LogReader>();

/** The queue in memory, through which a connected session gets what the log has no room for. */
export const memoryFallbacks = new SessionSlot<{ standIn(message: Message): void }>();

/** Queues and sends the stored MQTT messages that wait for one persistent session, in order. */
export class LogReader
  implements DeliverySource, MessageSource, StoredQueue, Recipient, Borrower, LogQueue {
  readonly owed = new OwedList();
  /** The messages that others have got ahead of their commit, and that have yet to reach this session. */
  coming = 0;
  /**
   * The retained messages that were copied to storage for this session after a SUBSCRIBE. They are
   * sent before all other queued messages.
   */
  #copies: OwedList | undefined;
  #end: Offset = 0;
  #heldFrom: Offset = Infinity;
  #loan: Loan | undefined;
  #pages: LogPages | undefined;
  #closed = false;
  /** The queued messages that are only for now, and that the client could take when they arrived. */
  #atOnce: Set<Offset> | undefined;

  constructor(
    readonly session: Session,
    private readonly broadcastLog: BroadcastLog,
    public cursor: Offset,
    /**
     * The offset below which messages are sent with the DUP flag (MQTT-3.3.1-1). The broker may
     * already have sent these messages before a crash.
     */
    private readonly maybeSentBelow: Offset = 0,
  ) {
    session.outbox.addSource(this);
    session.useStoredQueue(this);
  }

  get store(): SessionStore {
    return this.broadcastLog.sessions;
  }

  get #rows(): RowWriter {
    return this.session.rows!;
  }

  get unsent(): Offset {
    const queued = Math.min(
      this.owed.firstOffset ?? Infinity,
      this.#copies?.firstOffset ?? Infinity,
    );
    return Math.min(queued, this.broadcastLog.end);
  }

  settle(offset: Offset): void {
    this.broadcastLog.settle(offset);
    this.broadcastLog.touchOncePast(offset, this);
  }

  touch(): void {
    if (!this.#closed) this.#rows.touch();
  }

  get context(): Context {
    return this.broadcastLog.context;
  }

  get length(): number {
    return this.owed.length;
  }

  get bytes(): number {
    return this.owed.bytes;
  }

  get excess(): number {
    return this.session.outbox.excess;
  }

  /** The offset after the newest message that was ever queued for this session. */
  get end(): Offset {
    return this.#end;
  }

  hasSent(end: Offset): boolean {
    return (this.owed.firstOffset ?? end) >= end && this.hasSentCopies &&
      this.session.outbox.resent();
  }

  /** True if the session could be sent a new message now, without overtaking an older one. */
  get isUpToDate(): boolean {
    return this.hasSent(Infinity) && this.#heldFrom === Infinity && !this.#rows.log.full;
  }

  get hasSentCopies(): boolean {
    return this.#copies === undefined && !this.#rows.storing;
  }

  /**
   * Pauses sending of the stored messages from `offset` on, so that earlier messages that are
   * queued in memory reach the client first.
   */
  holdFrom(offset: Offset): void {
    this.#heldFrom = offset;
  }

  owe(owed: Owed, onlyForNow?: Message): void {
    if (this.#closed) return this.broadcastLog.settle(owed.offset);
    const { session } = this;
    if (onlyForNow && arrivesAtOnce(session, onlyForNow, onlyForNow.qos, this.length)) {
      (this.#atOnce ??= new Set()).add(owed.offset);
    }
    this.restore(owed);
    if (this.excess > 0) this.dropExpired(EXPIRED_KEPT_MS);
    if (this.excess > 0) this.#useLoan().added(owed.offset, owed.bytes);
    if (session.link !== undefined) session.outbox.wait(this);
  }

  #useLoan(): Loan {
    return this.#loan ??= new Loan(this.context.bursts, this, this.session.outbox, OWED_BYTES);
  }

  /**
   * Queues a stored copy of a retained message for a new subscription. The copy is sent before the
   * session's other queued messages. It has a higher offset than those messages, but the original
   * was published earlier.
   */
  oweCopy(owed: Owed): void {
    if (this.#closed) return this.broadcastLog.settle(owed.offset);
    (this.#copies ??= new OwedList()).push(owed);
    this.session.outbox.charge(charged(owed));
    this.session.outbox.wake(this);
  }

  /** Lets the read position pass a message that the session had before it was stored. */
  pass(owed: Owed): void {
    if (this.#closed) this.broadcastLog.settle(owed.offset);
    else this.#release(owed);
  }

  measure(): number {
    return this.owed.measure() + (this.#loan?.memoryBytes ?? 0);
  }

  raiseLimit(bytes: number): void {
    this.session.outbox.borrowedBytes += bytes;
  }

  /** @param keptMs nothing is dropped unless some message has been expired for so long */
  dropExpired(keptMs = 0): boolean {
    const { clock, counters } = this.context;
    if (!this.owed.mayHaveExpired(clock, keptMs)) return false;
    const { expiries } = this.broadcastLog;
    const expired = this.owed.takeExpired(clock.monotonic(), expiries, this.#atOnce);
    counters.deliveriesExpired += expired.length;
    for (const owed of expired) this.#release(this.#left(owed));
    // The reader may have been parked at one of them.
    if (expired.length > 0 && this.session.link !== undefined) this.session.outbox.wait(this);
    return expired.length > 0;
  }

  dropOldest(cause: SubscriberLossCause): void {
    if (this.dropExpired()) return;
    shedForRoom(this.session, this.context, cause);
    this.context.subscriberLosses.ofSession(this.session, cause);
    this.#release(this.#take(this.owed));
  }

  lost(): void {
    this.context.counters.sessionDeliveriesDropped.add("storage_full");
  }

  reportLoss(): void {
    this.context.subscriberLosses.ofSession(this.session, "storage_full");
  }

  get spareBytes(): number {
    if (this.session.link !== undefined) return this.#loan?.borrowedByStalled ?? 0;
    return this.owed.bytes + (this.#copies?.bytes ?? 0);
  }

  yieldOldest(): void {
    if (this.dropExpired()) return;
    this.lost();
    this.reportLoss();
    this.broadcastLog.yielded(this.session.clientId);
    this.#release(this.#take());
  }

  get fromMemory(): MemoryRecipient | undefined {
    const queue = this.session.link && memoryFallbacks.of(this.session);
    return queue && { offer: (message) => queue.standIn(message) };
  }

  get #due(): OwedList {
    return this.#copies ?? this.owed;
  }

  #take(list = this.#due): Owed {
    return this.#left(list.shift());
  }

  #left(owed: Owed): Owed {
    this.#atOnce?.delete(owed.offset);
    if (this.#copies?.length === 0) this.#copies = undefined;
    this.session.outbox.charge(-charged(owed));
    this.#loan?.taken();
    // Wake the source that paused later messages, because it waits for the earlier ones to be sent.
    if (this.#heldFrom < Infinity) this.session.outbox.roomMade();
    return owed;
  }

  /** Gives up a message that needs no acknowledgement, and lets the read position pass it. */
  #release({ offset, bytes }: Owed): void {
    this.broadcastLog.settle(offset, bytes);
    this.broadcastLog.touchOncePast(offset, this);
    this.#rows.touch();
  }

  pump(): void {
    const { session } = this;
    for (let sent = 0; sent < QUANTUM; sent++) {
      const owed = this.#due.first;
      if (this.#closed) return;
      if (owed === undefined) return this.#caughtUp();
      if (this.#copies === undefined && owed.offset >= this.#heldFrom) {
        return session.outbox.park(this);
      }
      if (!session.outbox.canSend()) break;
      if (!this.#sendNext(owed)) return;
    }
    if (this.#due.length > 0) session.outbox.wait(this);
    else this.#caughtUp();
  }

  #caughtUp(): void {
    this.#pages?.clear();
    this.session.outbox.wakeLogSharers();
  }

  /** Sends or drops the first message. If it returns false, the reader will be woken. */
  #sendNext({ offset, bytes }: Owed): boolean {
    const { session } = this;
    const { log } = this.#rows;
    if (log.full) {
      log.makeRoom();
      return false;
    }
    const message = (this.#pages ??= this.#newPages()).at(offset);
    if (message === undefined) return false;
    if (message === "gone") {
      // Only damage removes a queued message, and that has its own alert.
      this.lost();
      this.#release(this.#take());
      return true;
    }
    const outgoing = new Outgoing(message, offset, bytes);
    outgoing.atOnce = this.#atOnce?.has(offset) === true;
    outgoing.dup = offset < this.maybeSentBelow;
    const grant = session.grant(message);
    const verdict = grant === undefined ? "skip" : admit(this, session, outgoing, grant);
    if (verdict === "undecided" || verdict === "full") {
      session.outbox.park(this);
      return false;
    }
    const owed = this.#take();
    const sent = verdict === "send" && send(this, session, outgoing, grant!, log);
    if (typeof sent !== "object") this.#release(owed);
    return true;
  }

  get kind(): "broadcast" {
    return "broadcast";
  }

  get storing(): boolean {
    return this.#rows.storing;
  }

  upcoming(): Iterable<Message> {
    return this.#pages?.upcoming(this.#due.offsets()) ?? [];
  }

  roomMade(): void {
    if (this.#closed) return;
    if (this.#due.length > 0) this.session.outbox.wait(this);
    this.session.outbox.roomMade();
    this.session.outbox.wakeLogSharers();
  }

  detached(): void {
    this.#pages?.close();
    this.#pages = this.#atOnce = undefined;
  }

  #newPages(): LogPages {
    const { broadcastLog, session } = this;
    return new LogPages(broadcastLog, session.clientId, () => session.outbox.wake(this));
  }

  /**
   * Adds a message to the session's queue without checking the size limit, as needed to restore the
   * queue at startup.
   */
  restore(owed: Owed): void {
    if (owed.offset >= this.#end) this.#end = owed.offset + 1;
    this.owed.push(owed);
    this.owed.expires(this.broadcastLog.expiries.of(owed.offset, this.#atOnce));
    this.session.outbox.charge(charged(owed));
  }

  /** Called at startup, when the session's queue and its in-flight messages are complete. */
  restored(isLoan: boolean): void {
    // A kill can turn in-flight messages into queued ones, which count less towards the limit.
    const unrecorded = this.maybeSentBelow > 0 ? this.session.outbox.queueBytes / 2 : 0;
    if (this.excess + unrecorded > 0) this.#useLoan().restored(isLoan);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    while (this.#due.length > 0) this.broadcastLog.settle(this.#take().offset);
    this.#pages?.close();
    this.#rows.close();
    this.session.outbox.removeSource(this);
  }
}
