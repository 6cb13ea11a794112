import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import type { AcknowledgedRanges } from "../../storage/sessions/acknowledged_ranges.ts";
import type { InFlight, Priority, SessionStore, WindowChange } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Delivery } from "./link.ts";
import type { PositionWrite, RowChanges } from "./row_changes.ts";
import type { RowWriter } from "./row_writer.ts";
import type { Session } from "./session.ts";
import { lostForSize } from "./shed.ts";
import { isReceived, newEntry, packetIdOf, type WindowEntry, type WindowSource } from "./window.ts";
import type { Outgoing } from "./outgoing.ts";

/** The estimated extra memory, in bytes, of an in-flight message from the broadcast log. */
export const LOG_ENTRY_BYTES = 272;

/** The messages that wait in the broadcast log for one persistent session. */
export interface StoredQueue {
  readonly context: Context;
  readonly store: SessionStore;
  /** The stored read position: the lowest offset that the session has not acknowledged. */
  cursor: Offset;
  /** The lowest offset that has not been sent to the session yet. */
  readonly unsent: Offset;
  /** The session no longer needs the message at `offset`. */
  settle(offset: Offset): void;
  /** Acknowledgements or rows have been stored, so sending may continue. */
  roomMade(): void;
}

/** Where a shared subscription resumes after a restart. `BacklogPosition` explains each method. */
export interface GroupPosition {
  cursorWith(rows: LogRows): Offset;
  assignmentStored(offset: Offset): void;
  cursorStored(cursor: Offset): void;
  mayBeListed(offset: Offset): boolean;
  completed(entry: WindowEntry, rows: LogRows): PositionWrite | undefined;
  storeBeforeEnd(sent: readonly Offset[], priority: Priority): Promise<void>;
  listing(offset: Offset): void;
  listingStored(offset: Offset): void;
}

/** A shared subscription, which a member's session tells what became of each stored message. */
export interface AssigningGroup {
  readonly name: string;
  /** True if the group's read position is kept in storage. */
  readonly kept: boolean;
  readonly size: number;
  readonly connected: boolean;
  readonly position: GroupPosition;
  /** The message was acknowledged, or dropped with the member's session. */
  finished(offset: Offset): void;
  /** Requeues a message in memory. Storage must already list it as requeued. */
  giveBack(offset: Offset, bytes: number): void;
  /** Returns the options with which `session` joined, for a resend. */
  options(
    session: Session,
  ): { readonly retainAsPublished: boolean; readonly identifiers: readonly number[] };
}

/** A stored message that a group has given to one member. */
export interface GroupAssignment {
  readonly group: AssigningGroup;
  readonly offset: Offset;
}

export interface GroupDelivery {
  readonly entry: WindowEntry;
  readonly group: AssigningGroup;
}

/**
 * The messages from the broadcast log that are in flight to one persistent session, and the read
 * position that follows from them.
 *
 * A resend after a crash must have the same packet identifier as the first attempt:
 * - At QoS 1, the identifier is normally computed from the offset, and the message is sent at once.
 * - At QoS 2, or if the computed identifier is in use, the identifier is stored before the message
 *   is sent. Later messages wait meanwhile, to keep the order.
 * - A message that was sent before it had an offset keeps its identifier, in the row of `adopt`.
 */
export class LogRows implements WindowSource {
  readonly #out = new TurnoverMap<
    number,
    GroupDelivery | { entry: WindowEntry; group: undefined }
  >();
  /** The messages that a crash would resend: those sent, until their acknowledgement is stored. */
  #unwritten = 0;
  /** The deliveries in flight whose messages are not in the log, and may yet need a row. */
  #reserved = 0;
  /**
   * The rows that wait for their deletion and have an identifier that another offset computes, with
   * their offsets. After a crash, such a row would take that identifier from the newer message.
   */
  #staleRows: Map<number, Offset> | undefined;
  /** A sender found no room, and must be woken when there is some. */
  #wanted = false;
  /** The groups whose positions must be stored with the next write, or with one under way. */
  #awaitedGroups: Set<AssigningGroup> | undefined;

  constructor(
    private readonly session: Session,
    private readonly queue: StoredQueue,
    private readonly writer: RowWriter,
  ) {}

  /** An upper bound on the number of these rows in storage. */
  get size(): number {
    return Math.max(this.#unwritten, this.#out.size) + this.#reserved;
  }

  has(packetId: number): boolean {
    return this.#out.has(packetId);
  }

  /**
   * True if sending must pause until more acknowledgements are stored. This limits the duplicates
   * after a crash to the client's Receive Maximum.
   */
  get full(): boolean {
    return this.#unwritten + this.#reserved >= this.session.outbox.window.receiveMaximum;
  }

  /** Stores the acknowledgements without the usual delay, and wakes the senders afterwards. */
  makeRoom(): void {
    this.#wanted = true;
    if (this.writer.changes.acknowledged > 0) this.writer.flushSoon();
  }

  wakeIfRoom(): void {
    if (!this.#wanted || this.full) return;
    this.#wanted = false;
    this.queue.roomMade();
  }

  /** Sends at QoS 1 or 2. Returns undefined if the message exceeds the Maximum Packet Size. */
  put(session: Session, outgoing: Outgoing, delivery: Delivery): WindowEntry | undefined {
    const { writer } = this;
    const { outbox, keepsRows } = session;
    const { offset, assignment } = outgoing;
    const known = delivery.qos === 1 ? outbox.window.idOf(offset) : undefined;
    const packetId = known ?? outbox.nextId(delivery.qos, offset);
    const entry = newEntry(this, offset, delivery, outgoing.bytes + LOG_ENTRY_BYTES, packetId);
    const needsRow = known === undefined || this.#staleRows?.has(packetId);
    const storesFirst = keepsRows && (needsRow || writer.storing);
    // At QoS 2, a message without a row has never been sent.
    if (storesFirst && delivery.qos === 1) entry.dup = outgoing.dup;
    if (!(storesFirst ? outbox.reserve(entry) : outbox.send(entry, outgoing.dup))) return undefined;
    const group = assignment?.group;
    this.#unwritten++;
    this.#out.set(packetId, { entry, group });
    writer.put(row(entry, group, "sent"));
    if (keepsRows && assignment !== undefined) writer.changes.assignments.push(assignment);
    if (storesFirst) writer.sendWhenStored(entry);
    return entry;
  }

  /** True if a delivery can take the packet identifier of `offset` without storing a row first. */
  isFree(offset: Offset): boolean {
    const packetId = this.session.outbox.window.idOf(offset);
    return packetId !== undefined && !this.#staleRows?.has(packetId);
  }

  reserveRow(): void {
    this.#reserved++;
  }

  freeReservedRow(): void {
    this.#reserved--;
    this.wakeIfRoom();
  }

  /** Takes over a delivery that has reserved a row, now that its message is in the log. */
  adopt(entry: WindowEntry, offset: Offset): void {
    entry.source = this;
    entry.offset = offset;
    this.#reserved--;
    this.#unwritten++;
    this.#out.set(entry.packetId, { entry, group: undefined });
    this.writer.put(row(entry, undefined, "sent"));
  }

  /** Like `adopt`, for a delivery that has been acknowledged meanwhile. */
  adoptAcknowledged(): void {
    this.#reserved--;
    this.#unwritten++;
    this.writer.changes.acknowledged++;
    this.writer.touch();
    this.#storeIfBlocking();
  }

  /** Tracks a delivery that was loaded at startup, and is already in the session's window. */
  restore(entry: WindowEntry, group: AssigningGroup | undefined): void {
    this.#out.set(entry.packetId, { entry, group });
    this.writer.written.add(entry.packetId);
    this.#unwritten++;
  }

  acknowledged(entry: WindowEntry): void {
    const out = this.#out.get(entry.packetId);
    if (out === undefined) return;
    this.#remove(entry);
    const { group } = out;
    if (group === undefined) return this.queue.settle(entry.offset);
    group.finished(entry.offset);
    if (this.session.keepsRows && group.kept) this.#storeWithGroup(entry, group);
  }

  /** Lets the write that deletes the row carry what keeps a start from queueing the message again. */
  #storeWithGroup(entry: WindowEntry, group: AssigningGroup): void {
    const { offset } = entry;
    const { changes } = this.writer;
    const first = group.position.completed(entry, this);
    if (group.position.mayBeListed(offset)) changes.taken.push({ group: group.name, offset });
    else if (first === undefined) return;
    if (first !== undefined) this.writer.storeFirst(first);
    (changes.groups ??= new Set()).add(group);
    (this.#awaitedGroups ??= new Set()).add(group);
  }

  get awaitedGroups(): readonly AssigningGroup[] {
    return [...this.#awaitedGroups ?? []];
  }

  tooLarge({ delivery }: WindowEntry): void {
    lostForSize(this.session, delivery.message, this.queue.context);
  }

  /** Gives a delivery up for another member. Returns false if it is no longer in flight. */
  surrender(entry: WindowEntry): boolean {
    if (this.#out.get(entry.packetId)?.entry !== entry || this.session.lifetime.frozen) {
      return false;
    }
    this.session.outbox.window.remove(entry);
    this.#remove(entry);
    return true;
  }

  #remove({ packetId, offset }: WindowEntry): void {
    const { writer, writer: { changes } } = this;
    this.#out.delete(packetId);
    changes.acknowledged++;
    if (this.session.keepsRows) {
      changes.put.delete(packetId);
      if (writer.written.delete(packetId)) {
        changes.drop.push({ packetId, offset });
        if (packetId !== packetIdOf(offset)) (this.#staleRows ??= new Map()).set(packetId, offset);
      }
      writer.touch();
    }
    this.#storeIfBlocking();
  }

  #storeIfBlocking(): void {
    // The direct way waits for no room. With a Receive Maximum of 1, it would never find any again.
    const blocksDirectWay = this.session.outbox.ackDelay !== undefined && this.full;
    if (this.#wanted || blocksDirectWay) this.writer.flushSoon();
  }

  received(entry: WindowEntry, proceed: () => void): void {
    const group = this.#out.get(entry.packetId)?.group;
    this.writer.putReceipt(row(entry, group, "received"), entry, proceed);
  }

  /** The subscriptions may have changed since the first attempt. */
  resend(entry: WindowEntry): boolean {
    const { message } = entry.delivery;
    const group = this.#out.get(entry.packetId)?.group;
    const grant = group === undefined ? this.session.grant(message) : group.options(this.session);
    const asked = grant !== undefined && grant.retainAsPublished && message.retain;
    entry.delivery = {
      ...entry.delivery,
      retain: (message.onlyFor !== "" && message.retain) || asked,
      identifiers: grant?.identifiers ?? [],
    };
    return true;
  }

  /** The read position as it is now, which may be ahead of the stored one. */
  get cursor(): Offset {
    let cursor = this.queue.unsent;
    for (const { entry, group } of this.#out.values()) {
      if (group === undefined && entry.offset < cursor) cursor = entry.offset;
    }
    return Math.max(cursor, this.queue.cursor);
  }

  /**
   * Returns the range of offsets, after the read position `cursor`, that the session must skip
   * after a restart. All messages in the range have been sent already.
   *
   * Skipping the acknowledged messages avoids duplicates. The unacknowledged ones are not lost:
   * each has its own in-flight record in storage, from which it is resent.
   */
  #acknowledgedRanges(cursor: Offset): AcknowledgedRanges | undefined {
    let end = this.queue.unsent;
    const { written, changes } = this.writer;
    for (const [packetId, { entry, group }] of this.#out) {
      const hasRow = written.has(packetId) || changes.put.has(packetId);
      if (group === undefined && !hasRow) end = Math.min(end, entry.offset);
    }
    return end > cursor + 1 ? [1, end - cursor - 1] : undefined;
  }

  /** Returns the read positions of the groups that the next write concerns. */
  groupCursors(): Map<AssigningGroup, Offset> {
    const cursors = new Map<AssigningGroup, Offset>();
    const { assignments, groups = [] } = this.writer.changes;
    for (const group of [...assignments.map(({ group }) => group), ...groups]) {
      if (group.kept && !cursors.has(group)) cursors.set(group, group.position.cursorWith(this));
    }
    return cursors;
  }

  /** Returns the next write: the changed rows, with the positions that must be stored with them. */
  change(groupCursors: ReadonlyMap<AssigningGroup, Offset>): WindowChange {
    const { cursor, writer: { changes } } = this;
    return {
      clientId: this.session.clientId,
      put: [...changes.put.values()],
      drop: changes.drop,
      cursor,
      acknowledgedRanges: this.#acknowledgedRanges(cursor),
      groups: [...groupCursors].map(([{ name }, cursor]) => ({ name, cursor })),
      taken: changes.taken,
    };
  }

  stored(changes: RowChanges, cursor: Offset, groupCursors: ReadonlyMap<AssigningGroup, Offset>) {
    this.queue.cursor = cursor;
    this.freeRoomOf(changes);
    for (const { group, offset } of changes.assignments) group.position.assignmentStored(offset);
    for (const [group, cursor] of groupCursors) group.position.cursorStored(cursor);
    if (this.writer.changes.groups === undefined) this.#awaitedGroups = undefined;
  }

  freeRoomOf(changes: RowChanges): void {
    this.#unwritten -= changes.acknowledged;
    changes.acknowledged = 0;
    const stale = this.#staleRows;
    if (stale === undefined) return;
    for (const { packetId, offset } of changes.drop) {
      if (stale.get(packetId) === offset) stale.delete(packetId);
    }
    if (stale.size === 0) this.#staleRows = undefined;
  }

  /** Frees the room of all acknowledged messages, because there is nothing to store about them. */
  forgetAcknowledgements(): void {
    this.#unwritten = this.#out.size;
    this.writer.changes.acknowledged = 0;
  }

  image(): InFlight[] {
    return [...this.#out.values()].map(({ entry, group }) =>
      row(entry, group, isReceived(entry) ? "received" : "sent")
    );
  }

  ofGroups(): GroupDelivery[] {
    return [...this.#out.values()].filter((each) => each.group !== undefined);
  }

  /**
   * Gives up the session's own messages. Those of groups are returned by the session's teardown.
   */
  close(): void {
    for (const { entry, group } of this.#out.values()) {
      if (group === undefined) this.queue.settle(entry.offset);
    }
    this.#out.clear();
  }
}

function row(
  entry: WindowEntry,
  group: AssigningGroup | undefined,
  state: InFlight["state"],
): InFlight {
  const { packetId, offset, qos } = entry;
  return { packetId, offset, qos, state, group: group?.name ?? "" };
}
