import type { Timer } from "../../platform/timers.ts";
import type { Priority } from "../../storage/contract.ts";
import type { Message, Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { ShareDropCause } from "../counters.ts";
import { isExpired } from "../session/delivery.ts";
import type { Flushable } from "../drain.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import { LogPages } from "../broadcast/log_pages.ts";
import type { LogWindow } from "../broadcast/log_window.ts";
import { type Owed, OWED_BYTES, OwedList } from "../broadcast/owed.ts";
import { Serial } from "../../platform/serial.ts";
import { type Borrower, Loan, type Taker } from "../bursts.ts";

/**
 * The empty client id, which no session has. It is used for store writes that change only shared
 * groups.
 */
const NO_SESSION = "";

/** The methods that a `Backlog` needs from its shared group. */
export interface BacklogOwner extends Taker {
  readonly name: string;
  readonly kept: boolean;
  /**
   * Returns the client id of a member whose session is stored. The group's state is written as part
   * of a change to that session.
   */
  carrier(): string | undefined;
  /** Called when the backlog may have a message ready to deliver. */
  pump(): void;
  /** Called when a message was dropped because the backlog exceeded its size limit. */
  overflowed(): void;
}

/** The next message of a shared group's backlog, loaded and ready to be assigned to a member. */
export interface DueDelivery {
  readonly owed: Owed;
  readonly message: Message;
  /** True if the message was requeued and the store has a row that records this. */
  readonly returned: boolean;
}

/**
 * The broadcast log messages that wait for a member of a shared group: first the requeued ones, and
 * then those after the group's cursor. It also tracks the messages whose assignment to a member is
 * not stored yet, because the stored cursor must stay below them.
 */
export class Backlog implements Flushable, Borrower {
  readonly #owed = new OwedList();
  readonly #returned = new OwedList();
  /** The offsets for which the store has a requeue row. */
  readonly #rows = new Set<Offset>();
  /**
   * The messages assigned to members with stored sessions, for which that assignment is not
   * committed yet.
   */
  readonly #handed = new Map<Offset, LogWindow>();
  /**
   * The unacknowledged QoS 1 messages sent to non-durable members. They are requeued if the
   * member's session ends.
   */
  readonly #lent = new Map<Offset, Owed>();
  /** The offsets whose requeue rows must be deleted in the next write. */
  #taken: Offset[] = [];
  #since = new Map<Offset, number>();
  #dirty = false;
  readonly #writes = new Serial();
  readonly #loan: Loan;
  #timer: Timer | undefined;
  readonly #pages: LogPages;

  constructor(
    private readonly owner: BacklogOwner,
    private readonly broadcastLog: BroadcastLog,
    private readonly context: Context,
    /**
     * The value of `broker.share.expires_after` in ms, or undefined if waiting messages do not
     * expire.
     */
    private readonly expiresAfterMs: number | undefined,
    /** The group's cursor as it was last stored. */
    private cursor: Offset,
  ) {
    this.#pages = new LogPages(broadcastLog, owner.name, () => owner.pump());
    this.#loan = new Loan(context.bursts, this, owner, OWED_BYTES);
  }

  get label(): string {
    return `the shared group ${this.owner.name}`;
  }

  get length(): number {
    return this.#owed.length + this.#returned.length;
  }

  get excess(): number {
    return this.bytes - this.context.limits.sessionQueueBytes;
  }

  get bytes(): number {
    return this.#owed.bytes + this.#returned.bytes;
  }

  /** The offsets for which the store has a requeue row. */
  get rows(): readonly Offset[] {
    return [...this.#rows];
  }

  // ----------------------------------------------------------------------------------------- adding

  /**
   * Appends a message to the backlog. Above the size limit the oldest messages are dropped, unless
   * a member is reading and the group can borrow burst memory.
   */
  owe(owed: Owed, since = this.context.clock.monotonic()): void {
    this.#owed.push(owed);
    this.#note(owed, since);
  }

  /**
   * Requeues a message that a member did not acknowledge. The store already has a row that records
   * the requeue.
   */
  giveBack(offset: Offset, bytes: number, since = this.context.clock.monotonic()): void {
    // The assignment will never be stored, so it no longer holds back the cursor.
    if (this.#handed.delete(offset)) this.#touch();
    this.#returned.insert({ offset, bytes });
    this.#rows.add(offset);
    this.#note({ offset, bytes }, since);
  }

  /**
   * Schedules the deletion of a requeue row that no longer applies. The row is kept if the message
   * has been requeued again.
   */
  rowStale(offset: Offset): void {
    if (this.#rows.has(offset)) return;
    this.#taken.push(offset);
    this.#touch();
  }

  #note({ offset, bytes }: Owed, since: number): void {
    this.context.counters.sharesHeld++;
    if (this.expiresAfterMs !== undefined) {
      this.#since.set(offset, since);
      this.#armExpiry();
    }
    if (this.excess > 0) this.#loan.added(offset, bytes);
  }

  dropOldest(): void {
    this.#drop("backlog_full");
    this.owner.overflowed();
  }

  // ----------------------------------------------------------------------------------------- taking

  /**
   * Returns the next message to deliver, and drops evicted or expired ones on the way. Returns
   * undefined if the backlog is empty or the message must be read first. `owner.pump` is called
   * when that read has finished.
   */
  due(): DueDelivery | undefined {
    for (;;) {
      const owed = this.#first;
      if (owed === undefined) return undefined;
      const message = this.#pages.at(owed.offset);
      if (message === undefined) return undefined;
      const cause = message === "gone"
        ? "storage_full"
        : isExpired(message, this.context.clock.wall()) || this.#isOld(owed.offset)
        ? "expired"
        : undefined;
      if (cause === undefined) {
        return { owed, message: message as Message, returned: this.#rows.has(owed.offset) };
      }
      this.#drop(cause);
    }
  }

  hasBelow(offset: Offset): boolean {
    return offset > 0 && (this.#first?.offset ?? offset) < offset;
  }

  get #first(): Owed | undefined {
    return this.#returned.first ?? this.#owed.first;
  }

  #shift(): Owed {
    const owed = this.#returned.length > 0 ? this.#returned.shift() : this.#owed.shift();
    this.#since.delete(owed.offset);
    this.#loan.taken();
    return owed;
  }

  #isOld(offset: Offset): boolean {
    const since = this.#since.get(offset);
    return since !== undefined &&
      this.context.clock.monotonic() - since >= this.expiresAfterMs!;
  }

  /** Drops the next message because no member has permission to read it. */
  forbid(): void {
    this.#drop("not_authorized");
  }

  /**
   * Drops the first message of the backlog, counts it under `cause`, and releases it in the
   * broadcast log.
   */
  #drop(cause: ShareDropCause): void {
    const { offset } = this.#shift();
    this.context.counters.sharesDropped.add(cause);
    this.#forgetRow(offset);
    this.broadcastLog.settle(offset);
    this.#touch();
  }

  #forgetRow(offset: Offset): void {
    if (this.#rows.delete(offset)) this.#taken.push(offset);
  }

  /**
   * Removes the next message after it was assigned to a durable member. That member's `window`
   * stores the assignment, and deletes the requeue row if there is one.
   */
  handedTo(window: LogWindow, due: DueDelivery): void {
    this.#shift();
    this.#rows.delete(due.owed.offset);
    if (!due.returned) this.#handed.set(due.owed.offset, window);
    this.context.counters.sharesDrained++;
  }

  /**
   * Removes the next message after it was sent from memory, to a non-durable member or at QoS 0.
   * `keeps` is true at QoS 1, where the message is remembered so that it can be requeued.
   */
  lentTo(due: DueDelivery, keeps: boolean): void {
    this.#shift();
    const { owed } = due;
    if (keeps) this.#lent.set(owed.offset, owed);
    else this.#forgetRow(owed.offset);
    this.context.counters.sharesDrained++;
    this.#touch();
  }

  /**
   * Called when the assignment of the message at `offset` has been stored with the member's
   * session.
   */
  handOverStored(offset: Offset): void {
    this.#handed.delete(offset);
  }

  /**
   * Called when the group's `cursor` has been stored with a member's session. Members that are
   * stored concurrently each write a cursor below the others' messages, so another write is
   * scheduled if the cursor can now advance further.
   */
  cursorStored(cursor: Offset): void {
    this.cursor = Math.max(this.cursor, cursor);
    if (this.cursorWith(undefined) > this.cursor) this.#touch();
  }

  /**
   * Releases a message that was acknowledged, or that was dropped because its member's session
   * ended.
   */
  finished(offset: Offset): void {
    if (this.#lent.delete(offset) || this.#handed.delete(offset)) this.#touch();
    this.#forgetRow(offset);
    this.broadcastLog.settle(offset);
  }

  /**
   * Requeues a QoS 1 message whose non-durable member ended without acknowledging it. It is
   * delivered before the rest of the backlog.
   */
  lentReturns(offset: Offset): void {
    const owed = this.#lent.get(offset);
    if (owed === undefined) return;
    this.#lent.delete(offset);
    this.#returned.insert(owed);
    this.#note(owed, this.context.clock.monotonic());
    this.#touch();
  }

  // --------------------------------------------------------------------------------------- storing

  #touch(): void {
    if (!this.owner.kept) return;
    this.#dirty = true;
    this.context.drain.add(this);
  }

  get dirty(): boolean {
    return this.#dirty && this.owner.kept;
  }

  /**
   * Returns the highest cursor that can safely be stored once `window` has stored its assignments.
   * The cursor must not pass any unfinished message that has neither an in-flight row nor a requeue
   * row.
   */
  cursorWith(window: LogWindow | undefined): Offset {
    let cursor = this.#owed.firstOffset ?? this.broadcastLog.end;
    for (const [offset, holder] of this.#handed) {
      if (holder !== window && offset < cursor) cursor = offset;
    }
    for (const offset of this.#lent.keys()) {
      if (!this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    for (const { offset } of this.#returned.values()) {
      if (!this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    return Math.max(cursor, this.cursor);
  }

  /**
   * Stores the group's progress for messages sent to non-durable members. It first writes a requeue
   * row for each message that may have to be redelivered, and then moves the cursor past those
   * messages.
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
    const rowless = [...this.#lent.keys(), ...this.#returned.values().map(({ offset }) => offset)]
      .filter((offset) => !this.#rows.has(offset));
    if (rowless.length > 0) {
      const returned = rowless.map((offset) => ({ group: owner.name, offset }));
      await this.broadcastLog.sessions.end(NO_SESSION, priority, { end: [], returned });
      for (const offset of rowless) {
        if (this.#lent.has(offset) || this.#isReturned(offset)) this.#rows.add(offset);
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
      this.#taken.unshift(...taken);
      throw error;
    }
  }

  #isReturned(offset: Offset): boolean {
    return this.#returned.values().some((owed) => owed.offset === offset);
  }

  // --------------------------------------------------------------------------------------- expiring

  /**
   * Sets a timer for the expiry of the oldest message. The other messages expire later, so one
   * timer is enough.
   */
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

  // --------------------------------------------------------------------------------- start and end

  /**
   * Drops and counts all waiting messages. It is called when the group has no durable member left.
   */
  clear(): void {
    while (this.length > 0) {
      const { offset } = this.#shift();
      this.context.counters.sharesDropped.add("no_member_left");
      this.broadcastLog.settle(offset);
    }
    this.#rows.clear();
    this.#taken = [];
    this.#handed.clear();
    this.#dirty = false;
    this.context.drain.remove(this);
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#pages.clear();
  }

  /** Sets the cursor after the group's cursor has been newly created in the store. */
  begin(cursor: Offset): void {
    this.cursor = cursor;
  }
}
