import { errorText } from "../../platform/log.ts";
import { logAndWait } from "../../platform/retry.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";
import type { Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { Context } from "../context.ts";
import type { ChannelRows, RowOrigin } from "../session/channel_rows.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";
import type { GroupLane, OpenRecord } from "./group_lanes.ts";
import type { StoredPosition } from "./stored_position.ts";

/** What the handovers ask of the group's reader. */
export interface HandoverOwner {
  readonly channel: string;
  readonly group: string;
  readonly position: StoredPosition;
  /** The next stored position has to count this record as done, though it is still open. */
  reserved(open: OpenRecord): void;
  /** The record belongs to a session now, and the group is done with it. */
  handedOver(open: OpenRecord): void;
  /** The record was never sent, so it is the group's again. */
  returned(open: OpenRecord): void;
  /** The lane's member has one delivery less to finish. */
  leaves(lane: GroupLane): void;
}

/** A record that a session got from a group before the start. The stored position may not say so. */
export interface HandedByGroup {
  readonly channel: string;
  readonly group: string;
  readonly offset: Offset;
  readonly session: Session;
  /** Undefined if the channel no longer has the record. */
  readonly entry: WindowEntry | undefined;
}

interface Handover {
  readonly session: Session;
  /** Undefined for a session that is not stored. */
  readonly rows: ChannelRows | undefined;
  /** Set until the handover is stored. */
  open: OpenRecord | undefined;
  /** Set while the exchange keeps an ordered group's slice with this member. */
  lane: GroupLane | undefined;
}

/**
 * The records that one group sends from one append channel at QoS 2. Such a record never goes to a second
 * member (MQTT-4.8.2-5), so the handover is stored before the PUBLISH leaves. The group is then done with
 * the record, and the session finishes the exchange whenever it is connected.
 *
 * ```
 * stored session:  store its in-flight row  --> PUBLISH --> ... --> store the position --> remove the row
 * other session:   store the position       --> PUBLISH --> ...
 * ```
 */
export class GroupHandovers implements WindowSource, RowOrigin {
  readonly neverSkips = true;
  readonly channel: string;
  readonly group: string;
  readonly #handovers = new TurnoverMap<WindowEntry, Handover>();
  /** How many handovers to each session are being stored. */
  readonly #storing = new Map<Session, number>();
  /** The open records that the stored position counts as done. */
  readonly #reserved = new Set<Offset>();
  /** The deliveries that wait for the next write of the position. */
  #waiting: WindowEntry[] = [];
  #writing = false;

  constructor(private readonly owner: HandoverOwner, private readonly context: Context) {
    this.channel = owner.channel;
    this.group = owner.group;
  }

  /** While this is true, a record at a lower QoS would overtake one that has not left yet. */
  isStoring(session: Session): boolean {
    return this.#storing.has(session);
  }

  isReserved(offset: Offset): boolean {
    return this.#reserved.has(offset);
  }

  /** Stores the handover and then sends. The delivery must fit the session's window and packet size. */
  send(session: Session, open: OpenRecord, delivery: Delivery): void {
    const { record: { offset }, bytes, lane } = open;
    const { outbox } = session;
    const window = logReaders.of(session)?.window;
    const rows = window?.kept ? window.channelRows : undefined;
    const entry = rows?.send(this, this, offset, delivery, bytes) ??
      outbox.prepare(this, offset, delivery, bytes, outbox.window.nextId());
    this.#handovers.set(entry, { session, rows, open, lane });
    this.#storing.set(session, (this.#storing.get(session) ?? 0) + 1);
    if (rows !== undefined) return;
    this.#reserved.add(offset);
    this.owner.reserved(open);
    this.#waiting.push(entry);
    if (!this.#writing) void this.#storePositionThenSend();
  }

  async #storePositionThenSend(): Promise<void> {
    this.#writing = true;
    // The records of the same turn share the write.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const batch = this.#waiting;
      this.#waiting = [];
      try {
        await this.owner.position.flush("connected");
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
        this.#handovers.get(entry)?.session.outbox.sendStored(entry);
      }
    }
    this.#writing = false;
  }

  stored(entry: WindowEntry): void {
    const open = this.#endStoring(this.#handovers.get(entry));
    if (open !== undefined) this.owner.handedOver(open);
  }

  /** Returns the record if its handover was still being stored. */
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

  /** A record that the client may no longer read is not sent again. PUBREL ends its exchange. */
  resend(entry: WindowEntry): boolean {
    const { session } = this.#handovers.get(entry)!;
    if (entry.state === "sent" && !session.mayRead(entry.delivery.message.topic, this.channel)) {
      entry.state = "released";
      this.context.counters.shareDropped("not_authorized");
    }
    return true;
  }

  /** The record stays with the session, but its slice is free for the members that are connected. */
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
    // The session's rows go now, and only the position is left to say that the record was sent.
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

  /** Takes over an exchange that the start has put back into the session's window. */
  restore(session: Session, entry: WindowEntry): void {
    const rows = logReaders.of(session)!.window.channelRows;
    entry.source = this;
    rows.restore(entry, this);
    this.#handovers.set(entry, { session, rows, open: undefined, lane: undefined });
  }

  /**
   * The group starts again at `offset`. What has not left is cancelled. Open exchanges go on, but their
   * rows must not tell a later start that records from `offset` on are done.
   *
   * @return the sessions whose rows have changed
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
