import { Serial } from "../../platform/async/serial.ts";
import { isAtBound, type Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import type { OwedList } from "../broadcast/owed.ts";
import type { AckDrain, Flushable } from "../drain.ts";
import type { GroupPosition, LogRows } from "../session/log_rows.ts";
import type { PositionWrite } from "../session/row_changes.ts";
import { NO_SESSION } from "../session/session_record.ts";
import type { WindowEntry } from "../session/window.ts";

const NONE: ReadonlySet<Offset> = new Set();

export interface PositionOwner {
  readonly name: string;
  readonly kept: boolean;
  /**
   * Returns the client id of any member of the shared subscription that has a persistent session.
   * The id is needed to save the group's read position, because storage writes that position only
   * as part of a session update.
   */
  carrier(): string | undefined;
}

/** The group's unfinished messages, except those that a persistent session has. */
interface UnfinishedMessages {
  readonly owed: OwedList;
  readonly lent: ReadonlyMap<Offset, unknown>;
  requeueBefore(offset: Offset): void;
}

/**
 * Stores where a shared subscription group resumes after a restart: a cursor in the broadcast log,
 * and a list of requeued messages. A restart must not skip an unfinished message. So the cursor stays
 * at that message until the message is finished, or until storage lists it as in flight or requeued.
 *
 * A listed message stays listed until it is finished, even while a member has it in flight. Writes
 * can overtake each other, so an earlier removal could undo a later requeue.
 */
export class BacklogPosition implements Flushable, GroupPosition {
  /** As it was last written to storage. */
  #cursor: Offset = 0;
  /** The offsets of the messages that storage lists as requeued. */
  readonly #rows = new Set<Offset>();
  /** The requeued messages that storage does not list yet. Each write reads all of them. */
  readonly #awaitingRows = new Set<Offset>();
  /**
   * Maps a message's offset to the in-flight window of the group member that was given the message.
   * An entry stays only until storage has recorded which member has the message.
   */
  readonly #assigned = new Map<Offset, LogRows>();
  /**
   * The offsets of the messages that the next storage write must remove from the group's list of
   * requeued messages.
   */
  #taken = new Set<Offset>();
  /** The offsets that the write under way adds to that list, or removes from it. */
  #inWrite: ReadonlySet<Offset> = NONE;
  /**
   * The unfinished messages that a write is listing, or that must be listed so that the cursor can
   * pass a QoS 2 message.
   */
  readonly #toList = new Set<Offset>();
  /** The latest QoS 2 message that no start may queue again once its member's row is deleted. */
  #lastAtQos2: Offset = 0;
  #dirty = false;
  readonly #writes = new Serial();

  constructor(
    private readonly owner: PositionOwner,
    private readonly queue: UnfinishedMessages,
    private readonly broadcastLog: BroadcastLog,
    private readonly drain: AckDrain,
  ) {}

  get label(): string {
    return `the shared group ${this.owner.name}`;
  }

  get rows(): readonly Offset[] {
    return [...this.#rows];
  }

  begin(cursor: Offset): void {
    this.#cursor = cursor;
  }

  /** The message is back in the queue, whether or not storage lists it. */
  requeued(offset: Offset): void {
    if (!this.#rows.has(offset)) this.#awaitingRows.add(offset);
  }

  dequeued(offset: Offset): void {
    this.#awaitingRows.delete(offset);
  }

  /** Storage has listed the message as requeued. */
  listed(offset: Offset): void {
    // The assignment will never be stored, so it no longer holds back the cursor.
    if (this.#assigned.delete(offset)) this.touch();
    this.#addRow(offset);
  }

  #addRow(offset: Offset): void {
    this.#rows.add(offset);
    this.#awaitingRows.delete(offset);
    this.#toList.delete(offset);
  }

  /** Call it before a write lists an unfinished message, and `listingStored` after that write. */
  listing(offset: Offset): void {
    this.#toList.add(offset);
  }

  /** Also called by a start, for a listed message that is no longer in the log. */
  listingStored(offset: Offset): void {
    if (this.#toList.has(offset)) this.#addRow(offset);
    if (this.#rows.has(offset)) return;
    // The message has been finished meanwhile.
    this.#taken.add(offset);
    this.touch();
  }

  /** The next write of `window` records the member. */
  assigned(offset: Offset, window: LogRows): void {
    if (!this.#rows.has(offset)) this.#assigned.set(offset, window);
  }

  /** Storage has recorded which member has the message. */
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
    this.#cursor = Math.max(this.#cursor, cursor);
    if (this.cursorWith(undefined) > this.#cursor) this.touch();
  }

  /**
   * Called for a message that the group gets from memory. The log may hold it for others, and a
   * start would queue it again if the stored cursor stayed before it.
   */
  bypassed(): void {
    if (this.queue.owed.length === 0 && this.broadcastLog.end > this.#cursor) this.touch();
  }

  finished(offset: Offset): void {
    if (this.#assigned.delete(offset) || this.#rows.has(offset)) this.touch();
    this.#unlist(offset);
    this.broadcastLog.touchOncePast(offset, this);
  }

  #unlist(offset: Offset): void {
    this.#toList.delete(offset);
    if (this.#rows.delete(offset)) this.#taken.add(offset);
  }

  /** True if storage may still list the finished message. */
  mayBeListed(offset: Offset): boolean {
    return this.#taken.has(offset) || this.#inWrite.has(offset);
  }

  /**
   * Called after `finished` for a message whose row and listing `window` is about to delete. A start
   * would queue the message again if a write listed it afterwards, or if the cursor were before it.
   * At QoS 1 the cursor is not awaited, since it is behind most of the time. Returns undefined if
   * nothing has to be stored first.
   */
  completed({ offset, qos }: WindowEntry, window: LogRows): PositionWrite | undefined {
    if (qos === 2) this.#lastAtQos2 = Math.max(this.#lastAtQos2, offset);
    if ((qos < 2 || this.#cursor > offset) && !this.#inWrite.has(offset)) return undefined;
    return { flush: (priority) => this.#storeCompleted(offset, window, priority) };
  }

  /** Writes nothing if it is enough that `window` stores the cursor with its rows. */
  async #storeCompleted(offset: Offset, window: LogRows, priority: Priority): Promise<void> {
    if (this.cursorWith(window) > offset && !this.#inWrite.has(offset)) return;
    this.#pass(offset);
    try {
      await this.flush(priority);
    } catch (error) {
      // The reserve is used up, and only the deletion of such rows makes room. The drain tries again.
      if (!isAtBound(error)) throw error;
    }
  }

  /**
   * Does the same before a member's session is deleted with all its rows. A failed write is logged
   * and tried again later, so that it keeps no session from ending.
   * @param sent the unfinished QoS 2 messages that the member may have received
   */
  async storeBeforeEnd(sent: readonly Offset[], priority: Priority): Promise<void> {
    for (const offset of sent) {
      this.#lastAtQos2 = Math.max(this.#lastAtQos2, offset);
      this.#unlist(offset);
    }
    if (this.#cursor > this.#lastAtQos2 && this.#taken.size + this.#inWrite.size === 0) return;
    this.#pass(this.#lastAtQos2);
    await this.drain.write(this, priority);
  }

  /** Lets the next write move the cursor beyond `offset`, by listing what is unfinished before it. */
  #pass(offset: Offset): void {
    for (const each of this.#assigned.keys()) if (each < offset) this.#toList.add(each);
    // A start can leave queued messages before one that is in flight.
    this.queue.requeueBefore(offset);
    this.touch();
  }

  touch(): void {
    if (!this.owner.kept) return;
    this.#dirty = true;
    this.drain.add(this);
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
    // A queued message may be newer than one that is queued only after its flush.
    let cursor = Math.min(this.queue.owed.firstOffset ?? Infinity, this.broadcastLog.end);
    for (const [offset, holder] of this.#assigned) {
      if (holder !== window && !this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    for (const offset of this.queue.lent.keys()) {
      if (!this.#rows.has(offset) && offset < cursor) cursor = offset;
    }
    for (const offset of this.#awaitingRows) if (offset < cursor) cursor = offset;
    return Math.max(cursor, this.#cursor);
  }

  /**
   * Saves the offset at which the shared subscription resumes after a restart.
   *
   * A message before that offset may still be in flight to a non-persistent session. A restart
   * would lose that session and skip the message. To prevent this, such messages are first marked
   * as requeued in storage. So are those before a completed QoS 2 message, while storage has yet to
   * record their member.
   */
  flush(priority: Priority): Promise<void> {
    return this.#writes.run(async () => {
      if (!this.dirty) return;
      this.#dirty = false;
      try {
        await this.#write(priority);
      } catch (error) {
        this.touch();
        throw error;
      } finally {
        this.#inWrite = NONE;
      }
    });
  }

  async #write(priority: Priority): Promise<void> {
    try {
      await this.#listUnfinished(priority);
    } catch (error) {
      // The second write adds no row, and may make room.
      if (isAtBound(error)) await this.#storeCursor(priority);
      throw error;
    }
    await this.#storeCursor(priority);
  }

  async #listUnfinished(priority: Priority): Promise<void> {
    const rowless = [
      ...this.queue.lent.keys(),
      ...this.#awaitingRows,
      ...this.#assigned.keys().filter((offset) => this.#toList.has(offset)),
    ].filter((offset) => !this.#rows.has(offset));
    if (rowless.length === 0) return;
    this.#inWrite = new Set(rowless);
    for (const offset of rowless) this.listing(offset);
    const returned = rowless.map((offset) => ({ group: this.owner.name, offset }));
    await this.broadcastLog.sessions.end(NO_SESSION, priority, { end: [], returned });
    for (const offset of rowless) this.listingStored(offset);
  }

  /** Also takes the finished messages off the list. */
  async #storeCursor(priority: Priority): Promise<void> {
    const { owner } = this;
    const carrier = owner.carrier();
    if (!owner.kept) return;
    // All members are being replaced, which may yet be undone.
    if (carrier === undefined) return this.#taken.size > 0 ? this.touch() : undefined;
    const taken = this.#inWrite = this.#taken;
    this.#taken = new Set();
    const cursor = this.cursorWith(undefined);
    try {
      await this.broadcastLog.sessions.change({
        clientId: carrier,
        put: [],
        drop: [],
        groups: [{ name: owner.name, cursor }],
        taken: Array.from(taken, (offset) => ({ group: owner.name, offset })),
      }, priority);
      this.#cursor = cursor;
    } catch (error) {
      if (owner.kept) this.#taken = taken.union(this.#taken);
      if (owner.carrier() === carrier) throw error;
      // The deletion of the member's session may have overtaken this write.
      this.touch();
    }
  }

  clear(): void {
    this.#rows.clear();
    this.#taken = new Set();
    this.#assigned.clear();
    this.#toList.clear();
    this.#dirty = false;
    this.drain.remove(this);
  }
}
