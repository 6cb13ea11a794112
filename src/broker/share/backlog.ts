import type { Timer } from "../../platform/time/timers.ts";
import type { Priority } from "../../storage/contract.ts";
import type { Message, Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { ShareDropCause } from "../diagnostics/counters.ts";
import type { Flushable } from "../drain.ts";
import type { EvictedOffsets } from "../drops/evictions.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import { LogPages } from "../broadcast/log_pages.ts";
import { EXPIRED_KEPT_MS, type Owed, OWED_BYTES, OwedList } from "../broadcast/owed.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import { type Borrower, type BurstReader, Loan } from "../room/loan.ts";
import type { LogRows } from "../session/log_rows.ts";
import { Outgoing } from "../session/outgoing.ts";
import { type MessageSource, screen } from "../session/sending.ts";
import { NO_SESSION } from "../session/session_record.ts";

export interface BacklogOwner extends BurstReader, MessageSource {
  readonly name: string;
  readonly kept: boolean;
  /**
   * Returns the client id of any member of the shared subscription that has a persistent session.
   * The id is needed to save the group's read position, because storage writes that position only
   * as part of a session update.
   */
  carrier(): string | undefined;
  pump(): void;
  pumpSoon(): void;
  overflowed(cause: SubscriberLossCause): void;
}

export interface DueDelivery {
  readonly owed: Owed;
  readonly outgoing: Outgoing;
  readonly returned: boolean;
}

/**
 * The queue of stored messages that wait for a member of a shared subscription group. Requeued
 * messages are delivered first.
 *
 * The class also computes the offset at which delivery resumes after a restart. A restart must not
 * skip an unfinished message. So the offset stays at that message until the message is finished, or
 * until storage lists it as in flight or requeued.
 */
export class Backlog implements Flushable, Borrower {
  readonly owed = new OwedList();
  readonly #returned = new OwedList();
  /** The offsets of the messages that storage lists as requeued. */
  readonly #rows = new Set<Offset>();
  /**
   * Maps a message's offset to the in-flight window of the group member that was given the message.
   * An entry stays only until storage has recorded which member has the message.
   */
  readonly #assigned = new Map<Offset, LogRows>();
  /**
   * The unacknowledged QoS 1 messages that were sent to members without a persistent session. Such
   * a message is requeued if the member's session ends.
   */
  readonly #sent = new Map<Offset, Owed>();
  /**
   * The offsets of the messages that the next storage write must remove from the group's list of
   * requeued messages.
   */
  #taken: Offset[] = [];
  #since = new Map<Offset, number>();
  #dirty = false;
  readonly #writes = new Serial();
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
    /** The group's read position (a message offset) as it was last written to storage. */
    private cursor: Offset,
  ) {
    this.#pages = new LogPages(broadcastLog, owner.name, () => owner.pump());
    this.#loan = new Loan(context.bursts, this, owner, OWED_BYTES);
  }

  get label(): string {
    return `the shared group ${this.owner.name}`;
  }

  get length(): number {
    return this.owed.length + this.#returned.length;
  }

  get excess(): number {
    return this.bytes - this.context.limits.sessionQueueBytes - this.#loan.borrowed;
  }

  get bytes(): number {
    return this.owed.bytes + this.#returned.bytes;
  }

  get rows(): readonly Offset[] {
    return [...this.#rows];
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
    const list = returned ? this.#returned : this.owed;
    list.push(owed);
    if (returned) this.#rows.add(owed.offset);
    this.#note(list, owed.offset, since);
  }

  /** Called at startup, when the queue is complete. */
  restored(isLoan: boolean): void {
    if (this.excess > 0) this.#loan.restored(isLoan);
  }

  /** The requeue must already be recorded in storage. */
  giveBack(offset: Offset, bytes: number): void {
    // The assignment will never be stored, so it no longer holds back the cursor.
    if (this.#assigned.delete(offset)) this.#touch();
    this.#returned.insert({ offset, bytes });
    this.#rows.add(offset);
    this.#added(this.#returned, { offset, bytes });
  }

  /**
   * Schedules the removal of a requeued message's row, unless it has meanwhile been requeued again.
   */
  rowStale(offset: Offset): void {
    if (this.#rows.has(offset)) return;
    this.#taken.push(offset);
    this.#touch();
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
    return this.owed.measure() + this.#returned.measure() + this.#loan.memoryBytes;
  }

  /** @param keptMs nothing is dropped unless some message has been expired for so long */
  dropExpired(keptMs = 0): boolean {
    const { length, context: { clock }, broadcastLog: { expiries } } = this;
    for (const list of [this.#returned, this.owed]) {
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
    if (!this.broadcastLog.evictions.isReported(this.#first!.offset)) {
      this.context.subscriberLosses.ofShare(this.owner, cause);
    }
    this.#drop("backlog_full");
    this.owner.overflowed(cause);
  }

  evicted(offsets: EvictedOffsets): void {
    const messages = this.owed.countOf(offsets) + this.#returned.countOf(offsets);
    this.context.subscriberLosses.ofShare(this.owner, "storage_full", messages);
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
      if (message === "gone" && this.broadcastLog.wentExpired(owed.offset)) {
        this.#drop("expired");
        continue;
      }
      if (message === "gone") {
        if (this.broadcastLog.evictions.isUnreported(owed.offset)) {
          this.context.subscriberLosses.ofShare(this.owner, "storage_full");
        }
        this.#drop("storage_full");
        continue;
      }
      const { offset, bytes } = owed;
      const outgoing = new Outgoing(message, offset, bytes);
      outgoing.atOnce = this.atOnce.has(offset);
      // A member sees only some of a channel's records, so their offsets are of no use to it.
      if (message.groupCopy) outgoing.channelOffset = 0;
      const verdict = this.#isOld(offset) ? "expired" : screen(this.owner, outgoing);
      if (verdict === "send") return { owed, outgoing, returned: this.#rows.has(offset) };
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
    return this.#returned.first ?? this.owed.first;
  }

  #shift(): Owed {
    return this.#left(this.#returned.length > 0 ? this.#returned.shift() : this.owed.shift());
  }

  #left(owed: Owed): Owed {
    this.#since.delete(owed.offset);
    this.atOnce.delete(owed.offset);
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
    this.#forgetRow(offset);
    this.broadcastLog.settle(offset, bytes);
    this.#touch();
  }

  #forgetRow(offset: Offset): void {
    if (this.#rows.delete(offset)) this.#taken.push(offset);
  }

  assignTo(window: LogRows, due: DueDelivery): void {
    this.#shift();
    this.#rows.delete(due.owed.offset);
    if (!due.returned) this.#assigned.set(due.owed.offset, window);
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
    if (keeps) this.#sent.set(owed.offset, owed);
    else this.#forgetRow(owed.offset);
    this.context.counters.sharesDrained++;
    this.#touch();
  }

  assignmentStored(offset: Offset): void {
    this.#assigned.delete(offset);
  }

  /**
   * Called after `cursor` has been saved as the group's read position. Schedules another write if
   * `cursor` is already out of date.
   *
   * This can happen when several members save their sessions at the same time. Each member saves a
   * position that stops at the other members' unsaved messages. Once all are saved, the position
   * can move on.
   */
  cursorStored(cursor: Offset): void {
    this.cursor = Math.max(this.cursor, cursor);
    if (this.cursorWith(undefined) > this.cursor) this.#touch();
  }

  /**
   * Called for a message that the group gets from memory. The log may hold it for others, and a
   * start would queue it again if the stored cursor stayed before it.
   */
  bypassed(): void {
    if (this.owed.length === 0 && this.broadcastLog.end > this.cursor) this.#touch();
  }

  finished(offset: Offset): void {
    if (this.#sent.delete(offset) || this.#assigned.delete(offset)) this.#touch();
    this.#forgetRow(offset);
    this.broadcastLog.settle(offset);
  }

  lentReturns(offset: Offset): void {
    const owed = this.#sent.get(offset);
    if (owed === undefined) return;
    this.#sent.delete(offset);
    this.#returned.insert(owed);
    this.#added(this.#returned, owed);
    this.#touch();
  }

  #touch(): void {
    if (!this.owner.kept) return;
    this.#dirty = true;
    this.context.drain.add(this);
  }

  get dirty(): boolean {
    return this.#dirty && this.owner.kept;
  }

  /**
   * Returns the offset at which the shared subscription must resume after a restart, so that no
   * message is lost.
   *
   * A restart restores the messages that storage lists as in flight or requeued. Any other
   * unfinished message can be found only by reading on from this offset. So the result is the
   * offset of the oldest unfinished message that storage does not list.
   * @param window a member's in-flight messages, which the caller saves in the same write as the
   *   result. They count as listed.
   */
  cursorWith(window: LogRows | undefined): Offset {
    let cursor = this.owed.firstOffset ?? this.broadcastLog.end;
    for (const [offset, holder] of this.#assigned) {
      if (holder !== window && offset < cursor) cursor = offset;
    }
    for (const offset of this.#sent.keys()) {
      if (!this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    for (const { offset } of this.#returned.values()) {
      if (!this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    return Math.max(cursor, this.cursor);
  }

  /**
   * Saves the offset at which the shared subscription resumes after a restart.
   *
   * A message before that offset may still be in flight to a non-persistent session. A restart
   * would lose that session and skip the message. To prevent this, such messages are first marked
   * as requeued in storage.
   */
  flush(priority: Priority): Promise<void> {
    return this.#writes.run(async () => {
      if (!this.dirty) return;
      this.#dirty = false;
      try {
        await this.#write(priority);
      } catch (error) {
        this.#touch();
        throw error;
      }
    });
  }

  async #write(priority: Priority): Promise<void> {
    const { owner } = this;
    const rowless = [...this.#sent.keys(), ...this.#returned.values().map(({ offset }) => offset)]
      .filter((offset) => !this.#rows.has(offset));
    if (rowless.length > 0) {
      const returned = rowless.map((offset) => ({ group: owner.name, offset }));
      await this.broadcastLog.sessions.end(NO_SESSION, priority, { end: [], returned });
      for (const offset of rowless) {
        if (this.#sent.has(offset) || this.#isReturned(offset)) this.#rows.add(offset);
        else this.#taken.push(offset);
      }
    }
    const carrier = owner.carrier();
    if (carrier === undefined || !owner.kept) return;
    const taken = this.#taken;
    this.#taken = [];
    const cursor = this.cursorWith(undefined);
    try {
      await this.broadcastLog.sessions.change({
        clientId: carrier,
        put: [],
        drop: [],
        groups: [{ name: owner.name, cursor }],
        taken: taken.map((offset) => ({ group: owner.name, offset })),
      }, priority);
      this.cursor = cursor;
    } catch (error) {
      if (owner.kept) this.#taken.unshift(...taken);
      if (owner.carrier() === carrier) throw error;
      // The deletion of the member's session may have overtaken this write.
      this.#touch();
    }
  }

  #isReturned(offset: Offset): boolean {
    return this.#returned.values().some((owed) => owed.offset === offset);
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
      this.#armExpiry();
    });
  }

  clear(): void {
    while (this.length > 0) {
      const { offset } = this.#shift();
      this.context.counters.sharesDropped.add("no_member_left");
      this.broadcastLog.settle(offset);
    }
    this.#rows.clear();
    this.#taken = [];
    this.#assigned.clear();
    this.#dirty = false;
    this.context.drain.remove(this);
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#pages.clear();
  }

  begin(cursor: Offset): void {
    this.cursor = cursor;
  }
}
