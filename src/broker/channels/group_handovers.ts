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

/** The members of a `GroupReader` that `GroupHandovers` uses. */
export interface HandoverOwner {
  readonly channel: string;
  readonly group: string;
  readonly position: StoredPosition;
  /**
   * Called when the next stored position must count this record as done, although it has not been
   * sent yet.
   */
  reserved(open: OpenRecord): void;
  /**
   * Called when the record has been handed over to a session, so that the group is done with it.
   */
  handedOver(open: OpenRecord): void;
  /** Called when the record was never sent, so that the group must requeue it. */
  returned(open: OpenRecord): void;
  /** Called when the member that serves `lane` has one unfinished delivery fewer. */
  leaves(lane: GroupLane): void;
}

/**
 * A record that a consumer group handed over to a session before the broker restarted. The group's
 * stored position may not reflect that yet.
 */
export interface HandedByGroup {
  readonly channel: string;
  readonly group: string;
  readonly offset: Offset;
  readonly session: Session;
  /** The restored window entry, or undefined if the channel no longer has the record. */
  readonly entry: WindowEntry | undefined;
}

interface Handover {
  readonly session: Session;
  /** The session's in-flight rows, or undefined if the session is not stored. */
  readonly rows: ChannelRows | undefined;
  /** The record being handed over. It is undefined once the handover is stored. */
  open: OpenRecord | undefined;
  /**
   * The record's lane, for as long as this exchange ties an ordered group's slice to the member.
   */
  lane: GroupLane | undefined;
}

/**
 * Sends the records of one append channel to the members of one consumer group at QoS 2. Such a
 * record must never go to a second member (MQTT-4.8.2-5), so the handover is stored before the
 * PUBLISH is sent. The group is then done with the record, and the session finishes the exchange
 * whenever it is connected.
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
  /** The number of handovers that are being stored, for each session. */
  readonly #storing = new Map<Session, number>();
  /** The offsets of the unsent records that the stored position counts as done. */
  readonly #reserved = new Set<Offset>();
  /** The deliveries that wait for the next write of the position. */
  #waiting: WindowEntry[] = [];
  #writing = false;

  constructor(private readonly owner: HandoverOwner, private readonly context: Context) {
    this.channel = owner.channel;
    this.group = owner.group;
  }

  /**
   * Returns true while a handover to `session` is being stored. A record sent at a lower QoS
   * meanwhile would overtake it.
   */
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
    // Yield once, so that records added by the currently running code share the write.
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

  /**
   * Marks a handover as no longer being stored. Returns its record, or undefined if it was not
   * being stored.
   */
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

  /**
   * Keeps the entry when the session is resumed. If the client may no longer read the record, the
   * exchange is ended with PUBREL and the PUBLISH is not resent.
   */
  resend(entry: WindowEntry): boolean {
    const { session } = this.#handovers.get(entry)!;
    if (entry.state === "sent" && !session.mayRead(entry.delivery.message.topic, this.channel)) {
      entry.state = "released";
      this.context.counters.shareDropped("not_authorized");
    }
    return true;
  }

  /**
   * Called when the member's connection closes. Frees the record's slice for the connected members.
   * The record stays with the session, unless it is unsent and the session is not stored.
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

  /** Takes over a QoS 2 exchange that was restored into the session's window at startup. */
  restore(session: Session, entry: WindowEntry): void {
    const rows = logReaders.of(session)!.window.channelRows;
    entry.source = this;
    rows.restore(entry, this);
    this.#handovers.set(entry, { session, rows, open: undefined, lane: undefined });
  }

  /**
   * Called when the group seeks to `offset`. Cancels the handovers that have not been sent.
   * Exchanges in progress continue, but their rows are detached so that a restart does not count
   * records from `offset` on as done.
   *
   * @return the sessions whose in-flight rows have changed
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
