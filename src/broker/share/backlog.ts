import type { Timer } from "../../platform/time/timers.ts";
import type { Message, Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { ShareDropCause } from "../diagnostics/counters.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import { LogPages } from "../broadcast/log_pages.ts";
import { EXPIRED_KEPT_MS, type Owed, OWED_BYTES, OwedList } from "../broadcast/owed.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import type { LogQueue } from "../room/absent_queues.ts";
import { type Borrower, type BurstReader, Loan } from "../room/loan.ts";
import type { LogRows } from "../session/log_rows.ts";
import { Outgoing } from "../session/outgoing.ts";
import { type MessageSource, screen } from "../session/sending.ts";
import { BacklogPosition, type PositionOwner } from "./backlog_position.ts";

export interface BacklogOwner extends BurstReader, MessageSource, PositionOwner {
  readonly name: string;
  pump(): void;
  pumpSoon(): void;
  overflowed(cause: SubscriberLossCause): void;
}

export interface DueDelivery {
  readonly owed: Owed;
  readonly outgoing: Outgoing;
}

/**
 * The queue of stored messages that wait for a member of a shared subscription group. Requeued
 * messages are delivered first.
 */
export class Backlog implements Borrower, LogQueue {
  readonly owed = new OwedList();
  readonly returned = new OwedList();
  readonly position: BacklogPosition;
  /**
   * The unacknowledged QoS 1 messages that were sent to members without a persistent session. Such
   * a message is requeued if the member's session ends.
   */
  readonly lent = new Map<Offset, Owed>();
  #since = new Map<Offset, number>();
  readonly #loan: Loan;
  #timer: Timer | undefined;
  readonly #pages: LogPages;
  /** The queued messages that are only for now, and that a member could take when they arrived. */
  readonly atOnce = new Set<Offset>();

  constructor(
    private readonly owner: BacklogOwner,
    private readonly broadcastLog: BroadcastLog,
    private readonly context: Context,
    /** Undefined if waiting messages do not expire. */
    private readonly expiresAfterMs: number | undefined,
  ) {
    this.position = new BacklogPosition(owner, this, broadcastLog, context.drain);
    this.#pages = new LogPages(broadcastLog, owner.name, () => owner.pump());
    this.#loan = new Loan(context.bursts, this, owner, OWED_BYTES);
  }

  get length(): number {
    return this.owed.length + this.returned.length;
  }

  get excess(): number {
    return this.bytes - this.context.limits.sessionQueueBytes - this.#loan.borrowed;
  }

  get bytes(): number {
    return this.owed.bytes + this.returned.bytes;
  }

  owe(owed: Owed): void {
    this.owed.push(owed);
    this.#added(this.owed, owed);
  }

  /**
   * Queues a message at startup, without checking the size limit.
   * @param returned whether storage lists the message as requeued
   */
  restore(owed: Owed, since: number, returned: boolean): void {
    const list = returned ? this.returned : this.owed;
    list.push(owed);
    if (returned) this.position.listed(owed.offset);
    this.#note(list, owed.offset, since);
  }

  /** Called at startup, when the queue is complete. */
  restored(isLoan: boolean): void {
    if (this.excess > 0) this.#loan.restored(isLoan);
  }

  /** The requeue must already be recorded in storage. */
  giveBack(offset: Offset, bytes: number): void {
    this.returned.insert({ offset, bytes });
    this.position.listed(offset);
    this.#added(this.returned, { offset, bytes });
  }

  #note(list: OwedList, offset: Offset, since: number): void {
    list.expires(this.broadcastLog.expiries.of(offset, this.atOnce));
    this.context.counters.sharesHeld++;
    if (this.expiresAfterMs !== undefined) {
      this.#since.set(offset, since);
      this.#armExpiry();
    }
  }

  #added(list: OwedList, { offset, bytes }: Owed): void {
    this.#note(list, offset, this.context.clock.monotonic());
    if (this.excess > 0) this.dropExpired(EXPIRED_KEPT_MS);
    if (this.excess > 0) this.#loan.added(offset, bytes);
  }

  measure(): number {
    return this.owed.measure() + this.returned.measure() + this.#loan.memoryBytes;
  }

  /** @param keptMs nothing is dropped unless some message has been expired for so long */
  dropExpired(keptMs = 0): boolean {
    const { length, context: { clock }, broadcastLog: { expiries } } = this;
    for (const list of [this.returned, this.owed]) {
      if (!list.mayHaveExpired(clock, keptMs)) continue;
      for (const owed of list.takeExpired(clock.monotonic(), expiries, this.atOnce)) {
        this.#drop("expired", this.#left(owed));
      }
    }
    if (this.length === length) return false;
    // The group may have waited for a member that can take one of them.
    this.owner.pumpSoon();
    return true;
  }

  dropOldest(cause: SubscriberLossCause): void {
    if (this.dropExpired()) return;
    this.context.subscriberLosses.ofShare(this.owner, cause);
    this.#drop("backlog_full");
    this.owner.overflowed(cause);
  }

  get spareBytes(): number {
    return this.owner.connected ? this.#loan.borrowedByStalled : this.bytes;
  }

  yieldOldest(): void {
    if (this.dropExpired()) return;
    this.context.subscriberLosses.ofShare(this.owner, "storage_full");
    this.broadcastLog.yielded(this.owner.name);
    this.#drop("storage_full");
  }

  /**
   * Returns undefined if the queue is empty or the message is still being loaded. The group is
   * notified when loading has finished.
   */
  due(): DueDelivery | undefined {
    for (;;) {
      const owed = this.#first;
      if (owed === undefined) return undefined;
      const message = this.#pages.at(owed.offset);
      if (message === undefined) return undefined;
      if (message === "gone") {
        this.#drop("storage_full");
        continue;
      }
      const { offset, bytes } = owed;
      const outgoing = new Outgoing(message, offset, bytes);
      outgoing.atOnce = this.atOnce.has(offset);
      // A member sees only some of a channel's records, so their offsets are of no use to it.
      if (message.groupCopy) outgoing.channelOffset = 0;
      const verdict = this.#isOld(offset) ? "expired" : screen(this.owner, outgoing);
      if (verdict === "send") return { owed, outgoing };
      this.#drop(verdict === "expired" ? verdict : "not_authorized");
    }
  }

  upcoming(): Iterable<Message> {
    return this.#pages.upcoming(this.owed.offsets());
  }

  hasBelow(offset: Offset): boolean {
    return offset > 0 && (this.#first?.offset ?? offset) < offset;
  }

  get #first(): Owed | undefined {
    return this.returned.first ?? this.owed.first;
  }

  #shift(): Owed {
    return this.#left(this.returned.length > 0 ? this.returned.shift() : this.owed.shift());
  }

  #left(owed: Owed): Owed {
    this.#since.delete(owed.offset);
    this.atOnce.delete(owed.offset);
    this.position.dequeued(owed.offset);
    this.#loan.taken();
    return owed;
  }

  #isOld(offset: Offset): boolean {
    const since = this.#since.get(offset);
    return since !== undefined &&
      this.context.clock.monotonic() - since >= this.expiresAfterMs!;
  }

  forbid(): void {
    this.#drop("not_authorized");
  }

  #drop(cause: ShareDropCause, { offset, bytes } = this.#shift()): void {
    this.context.counters.sharesDropped.add(cause);
    this.position.finished(offset);
    this.broadcastLog.settle(offset, bytes);
    this.position.touch();
  }

  assignTo(window: LogRows, due: DueDelivery): void {
    this.#shift();
    this.position.assigned(due.owed.offset, window);
    this.context.counters.sharesDrained++;
  }

  /**
   * Storage does not record which member gets the message. Used in two cases: the delivery has QoS
   * 0, or the member's session is not persistent.
   * `keeps` is true for a QoS 1 delivery to a non-persistent session. The message stays tracked in
   * memory until it is acknowledged, so that it can be requeued.
   */
  lentTo(due: DueDelivery, keeps: boolean): void {
    this.#shift();
    const { owed } = due;
    if (keeps) this.lent.set(owed.offset, owed);
    else this.position.finished(owed.offset);
    this.context.counters.sharesDrained++;
    this.position.touch();
  }

  finished(offset: Offset): void {
    if (this.lent.delete(offset)) this.position.touch();
    this.position.finished(offset);
    this.broadcastLog.settle(offset);
  }

  /** Counts the messages before `offset` as requeued, so that the cursor can pass them. */
  requeueBefore(offset: Offset): void {
    while ((this.owed.firstOffset ?? offset) < offset) {
      const owed = this.owed.shift();
      this.returned.insert(owed);
      this.position.requeued(owed.offset);
      this.returned.expires(this.broadcastLog.expiries.of(owed.offset, this.atOnce));
    }
  }

  lentReturns(offset: Offset): void {
    const owed = this.lent.get(offset);
    if (owed === undefined) return;
    this.lent.delete(offset);
    this.returned.insert(owed);
    this.position.requeued(offset);
    this.#added(this.returned, owed);
    this.position.touch();
  }

  /** The other messages expire after the oldest, so one timer is enough. */
  #armExpiry(): void {
    if (this.#timer !== undefined || this.expiresAfterMs === undefined) return;
    const first = this.#first;
    if (first === undefined) return;
    const since = this.#since.get(first.offset) ?? this.context.clock.monotonic();
    const leftMs = since + this.expiresAfterMs - this.context.clock.monotonic();
    this.#timer = this.context.timers.after(leftMs, () => {
      this.#timer = undefined;
      for (let old = this.#first; old !== undefined && this.#isOld(old.offset); old = this.#first) {
        this.#drop("expired");
      }
      // A channel may have waited for one of them.
      this.owner.pumpSoon();
      this.#armExpiry();
    });
  }

  clear(): void {
    while (this.length > 0) {
      const { offset } = this.#shift();
      this.context.counters.sharesDropped.add("no_member_left");
      this.broadcastLog.settle(offset);
    }
    this.position.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#pages.clear();
  }
}
