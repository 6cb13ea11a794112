import { errorText } from "../../../platform/log/log.ts";
import { logAndWait } from "../../../platform/async/retry.ts";
import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import type { Flushes, Priority } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { ChannelRows, RowOrigin } from "../../session/channel_rows.ts";
import type { Delivery } from "../../session/link.ts";
import type { Session } from "../../session/session.ts";
import { newEntry, type WindowEntry } from "../../session/window.ts";
import type { GroupLane, OpenRecord } from "./lanes.ts";
import type { StoredPosition } from "../append/stored_position.ts";
import type { Outgoing } from "../../session/outgoing.ts";
import { sendReserved, type Tracker } from "../../session/sending.ts";

interface HandoverOwner {
  readonly channel: string;
  readonly group: string;
  readonly position: StoredPosition;
  readonly flushes: Flushes | undefined;
  open(offset: Offset): OpenRecord;
  /**
   * Tells the consumer group to mark a QoS 2 record as delivered in its next write to storage.
   * Called before the record is sent to a non-persistent session.
   *
   * That session stores nothing itself. Without the mark, the group could send the record to a
   * second member after a broker crash.
   */
  reserved(open: OpenRecord): void;
  /** Called when the assignment of a QoS 2 record to a member has been stored. */
  handedOver(open: OpenRecord): void;
  /** Called when a QoS 2 record was assigned to a member but never sent. */
  returned(open: OpenRecord): void;
  /** Tells the consumer group that a QoS 2 record is no longer in flight. */
  leaves(lane: GroupLane): void;
}

/**
 * A QoS 2 record that a consumer group assigned to a session before the broker restarted. The
 * record must not be given to another member.
 */
export interface RestoredHandover {
  readonly channel: string;
  readonly group: string;
  readonly offset: Offset;
  readonly session: Session;
  /** Undefined if the record has been deleted from the channel. */
  readonly entry: WindowEntry | undefined;
}

interface Handover {
  readonly session: Session;
  /** Undefined if the session is not persistent. */
  readonly rows: ChannelRows | undefined;
  /** The QoS 2 record, while it waits to be sent. Undefined once the handover is stored. */
  open: OpenRecord | undefined;
  /**
   * To keep each topic in order, a lane's records may go to only one member at a time. Undefined
   * once this delivery no longer ties the lane to its member.
   */
  lane: GroupLane | undefined;
}

/**
 * Sends the QoS 2 records of a consumer group to its members.
 *
 * A QoS 2 record must never go to a second member (MQTT-4.8.2-5), even after a crash. So each
 * delivery has two steps. First the broker writes to storage that the record is taken. Then it
 * sends the PUBLISH. The write is called the "handover", and after it the group treats the record
 * as delivered.
 *
 * For a non-persistent member, the write saves the group's read position, with the record marked as
 * delivered.
 *
 * For a persistent member, the write adds the record to the session's in-flight messages. That
 * entry stays at least until the group's read position has been saved too.
 */
export class GroupHandovers implements Tracker, RowOrigin {
  readonly neverSkips = true;
  readonly channel: string;
  readonly group: string;
  readonly flushes: Flushes | undefined;
  readonly #handovers = new TurnoverMap<WindowEntry, Handover>();
  readonly #storing = new Map<Session, number>();
  /**
   * The offsets of the QoS 2 records that wait to be sent to non-persistent members of a consumer
   * group.
   */
  readonly #reserved = new Set<Offset>();
  #waiting: WindowEntry[] = [];
  #writing = false;

  constructor(private readonly owner: HandoverOwner, private readonly context: Context) {
    this.channel = owner.channel;
    this.group = owner.group;
    this.flushes = owner.flushes;
  }

  /**
   * No QoS 0 or 1 record may be sent to the session while this is true, because it would arrive out
   * of order.
   */
  isStoring(session: Session): boolean {
    return this.#storing.has(session);
  }

  isReserved(offset: Offset): boolean {
    return this.#reserved.has(offset);
  }

  /** The caller must have checked the session's in-flight limit and Maximum Packet Size. */
  put(session: Session, outgoing: Outgoing, delivery: Delivery): WindowEntry {
    const open = this.owner.open(outgoing.offset);
    const { record: { offset }, bytes, lane } = open;
    const { outbox } = session;
    const rows = session.keepsRows ? session.rows!.channels : undefined;
    let entry = rows?.send(this, this, outgoing, delivery);
    if (entry === undefined) {
      outbox.window.add(
        entry = newEntry(this, offset, delivery, bytes, outbox.nextId(delivery.qos)),
      );
    }
    this.#handovers.set(entry, { session, rows, open, lane });
    this.#storing.set(session, (this.#storing.get(session) ?? 0) + 1);
    if (rows !== undefined) return entry;
    this.#reserved.add(offset);
    this.owner.reserved(open);
    this.#waiting.push(entry);
    if (!this.#writing) void this.#storePositionThenSend();
    return entry;
  }

  async #storePositionThenSend(): Promise<void> {
    this.#writing = true;
    // Yield once, so that records added by the currently running code share the write.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const batch = this.#waiting;
      this.#waiting = [];
      try {
        await this.owner.position.flush("connected");
        if (this.flushes !== undefined) await this.flushes.all();
      } catch (error) {
        await logAndWait(
          "cannot store the position of a group; its QoS 2 records wait",
          { channel: this.channel, group: this.group, error: errorText(error) },
          this.context,
        );
        this.#waiting = [...batch, ...this.#waiting].filter((each) => this.#handovers.has(each));
        continue;
      }
      for (const entry of batch) {
        this.stored(entry);
        const handover = this.#handovers.get(entry);
        if (handover !== undefined) sendReserved(handover.session, entry);
      }
    }
    this.#writing = false;
  }

  stored(entry: WindowEntry): void {
    const open = this.#endStoring(this.#handovers.get(entry));
    if (open !== undefined) this.owner.handedOver(open);
  }

  /** Returns the delivery's record, or undefined if the delivery was not waiting. */
  #endStoring(handover: Handover | undefined): OpenRecord | undefined {
    if (handover?.open === undefined) return undefined;
    const { session, open } = handover;
    handover.open = undefined;
    this.#reserved.delete(open.record.offset);
    const left = this.#storing.get(session)! - 1;
    if (left === 0) this.#storing.delete(session);
    else this.#storing.set(session, left);
    return open;
  }

  flush(priority: Priority): Promise<void> {
    return this.owner.position.flush(priority);
  }

  // ---------------------------------------------------------------------------------- the exchange

  received(entry: WindowEntry, proceed: () => void): void {
    const rows = this.#handovers.get(entry)?.rows;
    if (rows === undefined) proceed();
    else rows.received(entry, proceed);
  }

  acknowledged(entry: WindowEntry): void {
    this.#remove(entry)?.rows?.remove(entry);
  }

  get channelName(): string {
    return this.channel;
  }

  resend(_entry: WindowEntry, denied: boolean): boolean {
    if (denied) this.context.counters.shareDropped("not_authorized");
    return true;
  }

  /**
   * Called for an unfinished QoS 2 delivery when its group member disconnects. Returns true if the
   * group may give the record to another member. That is allowed only if the PUBLISH has not been
   * sent yet and the session is not persistent.
   *
   * Whatever the result, the later records of the same topic no longer wait for this member.
   */
  takesBack(entry: WindowEntry): boolean {
    const handover = this.#handovers.get(entry);
    if (handover === undefined) return false;
    this.#freeLane(handover);
    if (handover.rows !== undefined || handover.open === undefined) return false;
    this.sessionEnded(entry);
    return true;
  }

  sessionEnded(entry: WindowEntry): void {
    const handover = this.#remove(entry);
    if (handover === undefined) return;
    const open = this.#endStoring(handover);
    if (open !== undefined) return this.owner.returned(open);
    // The session's in-flight rows are deleted now, so only the group's position can show that the
    // record was sent.
    if (this.owner.position.dirty) this.owner.position.hurry();
    if (entry.state !== "sent") return;
    this.context.counters.shareDropped("member_ended");
    this.context.log.warn("a session ended before it confirmed a QoS 2 record of its group", {
      channel: this.channel,
      group: this.group,
      client: handover.session.clientId,
      offset: entry.offset,
    });
  }

  #remove(entry: WindowEntry): Handover | undefined {
    const handover = this.#handovers.get(entry);
    if (handover === undefined) return undefined;
    this.#handovers.delete(entry);
    this.#freeLane(handover);
    return handover;
  }

  #freeLane(handover: Handover): void {
    if (handover.lane !== undefined) this.owner.leaves(handover.lane);
    handover.lane = undefined;
  }

  // -------------------------------------------------------------------------------- start and seek

  restore(session: Session, entry: WindowEntry): void {
    const rows = session.rows!.channels;
    entry.source = this;
    rows.restore(entry, this);
    this.#handovers.set(entry, { session, rows, open: undefined, lane: undefined });
  }

  /**
   * Cancels the QoS 2 deliveries whose PUBLISH has not been sent yet. The other deliveries
   * continue.
   *
   * The group must now deliver every record from `offset` on again. Storage may still list some of
   * those records as in flight, and a restart would treat them as delivered. To prevent that, this
   * method removes the link to the record from each of those in-flight entries.
   * @return the sessions whose stored in-flight entries have changed
   */
  seek(offset: Offset): Set<Session> {
    const changed = new Set<Session>();
    for (const entry of [...this.#handovers.keys()]) {
      const handover = this.#handovers.get(entry)!;
      const { session, rows } = handover;
      if (this.#endStoring(handover) !== undefined) {
        session.outbox.window.remove(entry);
        session.outbox.roomMade();
        this.acknowledged(entry);
      } else if (entry.offset >= offset) rows?.disown(entry);
      changed.add(session);
    }
    return changed;
  }
}
