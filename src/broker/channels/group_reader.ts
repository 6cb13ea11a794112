import type { ShareConfiguration } from "../../config/configuration.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import { errorText } from "../../platform/log.ts";
import { groupReader } from "../../storage/readers.ts";
import { type Offset, type QoS, recordSize, type StoredRecord } from "../../storage/record.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { Context } from "../context.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";
import { type Feed, lagSeconds, type ShareGroup } from "../share/group.ts";
import type { Member } from "../share/member.ts";
import { Acknowledged, type Standing, withDone } from "./acknowledged.ts";
import type { AppendChannel } from "./append.ts";
import { AppendCursor } from "./append_cursor.ts";
import { GroupExpiry } from "./group_expiry.ts";
import { GroupHandovers, type HandedByGroup } from "./group_handovers.ts";
import { type GroupLane, Lanes, type OpenRecord } from "./group_lanes.ts";
import { saveTo, StoredPosition } from "./stored_position.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";
import { logAndWait } from "../../platform/retry.ts";

/**
 * How far a group reads ahead of its members: the next read is under way while they are served, and an
 * ordered group finds records for those that have room.
 */
const AHEAD_RECORDS = 2_048;
const AHEAD_BYTES = 1024 * 1024;

/** So many acknowledgements are written without waiting for the interval: a crash would repeat them. */
const UNWRITTEN_RECORDS = 2_048;

export interface GroupReaderOptions extends ShareConfiguration {
  /** The group's filter reaches more than one channel. */
  readonly several: boolean;
}

/** How far a group is behind in one channel. */
export interface Lag {
  /** The lowest offset that is not acknowledged. */
  readonly position: Offset;
  /** Unacknowledged records; what is not read yet counts whether the filter matches it or not. */
  readonly records: number;
  /** The age of the oldest of them. */
  readonly seconds: number;
  /** Those that are with a member. */
  readonly inFlight: number;
}

/**
 * One shared group's reading of one append channel: a stored position, and which member holds which
 * record now. Only the position outlives the broker; what a member had at QoS 1 is then handed out anew.
 * A record that goes at QoS 2 is done once `GroupHandovers` has stored that it belongs to its member.
 *
 * ```
 * unread --cursor--> waiting in its lane --hand--> with a member --PUBACK--> done
 *                            ^                           |
 *                            '-- its link is lost, or its session ends
 * ```
 */
export class GroupReader implements Feed, WindowSource {
  readonly position: StoredPosition;
  readonly #cursor: AppendCursor;
  /** In ascending order. */
  readonly #open = new TurnoverMap<Offset, OpenRecord>();
  #lanes = new Lanes();
  #acknowledged: Acknowledged;
  /** Moves with every seek: what was sent before it counts no more. */
  #epoch = 0;
  /**
   * `following` has read everything and stands at the channel's end, wherever that moves. `resting` has
   * no member to read for and holds no records.
   */
  #state: "reading" | "following" | "resting" | "closed" = "reading";
  #fetching = false;
  /** The time of the record that the cursor showed last. */
  #stamp: Nanoseconds = 0n;
  #heldAt: Offset = 0;
  readonly #unwatch: () => void;
  readonly #expiry: GroupExpiry;
  /** Made for the first record that goes at QoS 2. */
  #handovers: GroupHandovers | undefined;
  /** The number of seeks that are not answered yet. Nothing is handed out meanwhile. */
  #seeks = 0;

  constructor(
    readonly group: ShareGroup,
    readonly channel: AppendChannel,
    stored: Standing,
    private readonly options: GroupReaderOptions,
    private readonly context: Context,
  ) {
    const filters = [group.filter];
    this.#cursor = new AppendCursor(
      channel,
      stored.offset,
      () => filters,
      (position, floor) => this.#passed(position, floor),
    );
    this.#acknowledged = new Acknowledged(stored);
    this.position = new StoredPosition({
      label: `${group.name} on ${channel.name}`,
      stored,
      current: () => this.#standing(),
      save: saveTo(channel.store, groupReader(group.name), context.clock),
    }, context.drain);
    this.#expiry = new GroupExpiry(options, context, () => group.pumpSoon());
    this.#unwatch = channel.watch(filters, (record) => this.#recorded(record), (floor) => {
      if (this.position.stored.offset < floor) this.position.touch();
    });
    group.addFeed(this);
  }

  get #next(): Offset {
    return this.#state === "following"
      ? Math.max(this.channel.end, this.#cursor.at)
      : this.#cursor.at;
  }

  #standing(): Standing {
    const open = Iterator.from(this.#open.keys())
      .filter((offset) => !this.#handovers?.isReserved(offset));
    // The rows of QoS 2 handovers are removed once this is stored, so it must list every finished record.
    const most = this.#handovers === undefined ? undefined : Infinity;
    return this.#acknowledged.standing(open, this.#next, most);
  }

  get #inFlight(): number {
    return this.#open.size - this.#lanes.length;
  }

  get lag(): Lag {
    const { store } = this.channel;
    const [oldest] = this.#open.values();
    const from = Math.max(this.#next, store.floor());
    const unread = Math.max(0, this.channel.end - from - this.#acknowledged.countFrom(from));
    const stamp = oldest?.record.message.timestamp ?? (unread > 0 ? this.#stamp : 0n);
    return {
      position: oldest?.record.offset ?? this.#next,
      records: this.#open.size + unread,
      seconds: lagSeconds(stamp, this.context.clock),
      inFlight: this.#inFlight,
    };
  }

  // ------------------------------------------------------------------------------------- reading

  #recorded(record: StoredRecord | undefined): void {
    if (this.#state !== "following") return;
    this.#state = "reading";
    this.#cursor.moveTo(Math.max(this.#cursor.at, record?.offset ?? 0));
    this.group.pump();
  }

  /** The next record that is open. Where that has to be fetched, the group is pumped once it is there. */
  #peek(): StoredRecord | undefined {
    if (this.#state === "following" || this.#fetching) return undefined;
    this.#state = "reading";
    const cursor = this.#cursor;
    for (;;) {
      const record = cursor.peek();
      const open = this.#acknowledged.skip(cursor.at);
      if (open > cursor.at) {
        cursor.moveTo(open);
        continue;
      }
      if (record !== undefined) this.#stamp = record.message.timestamp;
      else if (cursor.behind) void this.#fetch();
      else this.#state = "following";
      return record;
    }
  }

  async #fetch(): Promise<void> {
    this.#fetching = true;
    try {
      await this.#cursor.fetch(AHEAD_RECORDS / 2);
      this.position.touch();
    } catch (error) {
      if (this.#state === "closed") return;
      await logAndWait(
        "cannot read a channel for a group",
        { channel: this.channel.name, group: this.group.name, error: errorText(error) },
        this.context,
      );
    }
    this.#fetching = false;
    this.group.pumpSoon();
  }

  #passed(position: Offset, floor: Offset): void {
    this.channel.passed(groupReader(this.group.name), "group", position, floor);
    this.context.log.warn("retention removed records a group had not been sent", {
      channel: this.channel.name,
      group: this.group.name,
      lost: floor - position,
      floor,
    });
  }

  /** With nobody connected it lets go of its records, and knows only the time of the oldest. */
  #rest(): void {
    if (this.#open.size > 0 && this.#inFlight === 0) {
      this.#begin(this.#acknowledged.standing(this.#open.keys(), this.#next, Infinity));
    }
    if (this.#state === "resting" || this.#peek() === undefined) return;
    this.#state = "resting";
    this.#cursor.drop();
  }

  #begin(standing: Standing): void {
    this.#epoch++;
    this.#open.clear();
    this.#lanes = new Lanes();
    this.#acknowledged = new Acknowledged(standing);
    this.#state = "reading";
    this.#cursor.drop();
    this.#cursor.moveTo(standing.offset);
  }

  // --------------------------------------------------------------------------------- handing out

  get waiting(): boolean {
    return this.#lanes.length > 0;
  }

  prepare(): boolean {
    if (this.#seeks > 0) return false;
    this.#lanes.unblock();
    if (this.group.connected) return true;
    this.#rest();
    return false;
  }

  step(): boolean {
    const lanes = this.#lanes;
    while (lanes.length < AHEAD_RECORDS && lanes.bytes < AHEAD_BYTES) {
      const record = this.#peek();
      if (record === undefined) break;
      const { offset, message } = record;
      const lane = lanes.of(this.group.members.sliceOf(message.topic));
      const open = { record, bytes: recordSize(message), lane };
      this.#cursor.moveTo(offset + 1);
      this.#open.set(offset, open);
      lanes.add(open, false);
    }
    return lanes.offer(this.#hand);
  }

  /** False: it has to wait. A slice goes to another member only when the last one has nothing of it. */
  readonly #hand = (open: OpenRecord): boolean => {
    const { record, bytes, lane } = open;
    const { members } = this.group;
    const { offset, message } = record;
    if (this.#expiry.isExpired(message)) {
      this.context.counters.shareDropped("expired");
      this.#done(offset);
      return true;
    }
    const suits = (member: Member) =>
      member.session.mayRead(message.topic, this.channel.name) &&
      member.takes(this.#delivery(member, record));
    const member = members.choose(lane.slice, suits, ({ session, qos }) => {
      if (members.ordered && lane.out > 0 && lane.holder !== session) return false;
      const sentAt = Math.min(qos, message.qos);
      if (sentAt < 2 && this.#handovers?.isStoring(session)) return false;
      return sentAt === 0 ? session.outbox.resent() : session.outbox.fits(bytes);
    });
    if (member === undefined) return !members.all.some(suits) && this.#skipOrHold(record);
    const { outbox } = member.session;
    const delivery = this.#delivery(member, record);
    this.context.counters.delivered++;
    if (delivery.qos === 0) {
      outbox.sendUnacknowledged(delivery);
      this.#done(offset);
      return true;
    }
    if (delivery.qos === 2) this.#useHandovers().send(member.session, open, delivery);
    else outbox.send(this, offset, this.#epoch, delivery, bytes);
    lane.holder = member.session;
    lane.out++;
    return true;
  };

  #useHandovers(): GroupHandovers {
    return this.#handovers ??= new GroupHandovers({
      channel: this.channel.name,
      group: this.group.name,
      position: this.position,
      reserved: ({ record }) => this.#acknowledged.note(record.offset),
      handedOver: ({ record }) => {
        this.#done(record.offset);
        if (this.waiting) this.group.pumpSoon();
      },
      returned: (open) => {
        this.#lanes.add(open, true);
        this.position.touch();
        this.position.hurry();
        this.group.pumpSoon();
      },
      leaves: (lane) => this.#leavesLane(lane),
    }, this.context);
  }

  /** At the start: these records are with sessions, whatever the stored position says. */
  restoreHandovers(handed: readonly HandedByGroup[]): void {
    this.#begin(withDone(this.position.stored, handed.map(({ offset }) => offset)));
    this.position.touch();
    for (const { session, entry } of handed) {
      if (entry !== undefined) this.#useHandovers().restore(session, entry);
    }
    this.group.pumpSoon();
  }

  #delivery({ qos, subscription, identifiers, session }: Member, record: StoredRecord): Delivery {
    const { retainAsPublished } = subscription;
    const grant = { qos, retainAsPublished, identifiers, several: this.options.several };
    const sentAt = Math.min(qos, record.message.qos) as QoS;
    return this.channel.delivery(record, grant, sentAt, session.outbox.level);
  }

  /** No connected member may read the record and can take it. True: the group goes on without it. */
  #skipOrHold(record: StoredRecord): boolean {
    const { offset, message } = record;
    const sessions = this.group.members.all.map(({ session }) => session);
    const mayRead = (session: Session) => session.mayRead(message.topic, this.channel.name);
    // Anybody may join where filters are narrowed, but only a reader of the channel may pass a record.
    const narrowedAway = (session: Session) =>
      session.access?.rules.narrows &&
      session.access.rules.verbs(this.channel.name).includes("read") && !mayRead(session);
    const tooLarge = sessions.some((session) => session.outbox.connected && mayRead(session));
    if (tooLarge && !sessions.some(({ durable }) => durable)) {
      this.context.counters.sessionDeliveriesDropped.add("no_shared_member");
      this.#saySkipped(record);
    } else if (sessions.length === 0 || !sessions.every(narrowedAway)) {
      if (offset > this.#heldAt) this.#sayHeld(record);
      this.#expiry.watch(message);
      return false;
    }
    this.#done(offset);
    return true;
  }

  #saySkipped({ offset, message }: StoredRecord): void {
    this.context.log.warn(
      "a group skipped a record that exceeds the Maximum Packet Size of its members",
      { channel: this.channel.name, group: this.group.name, topic: message.topic, offset },
    );
  }

  #sayHeld({ offset, message }: StoredRecord): void {
    this.#heldAt = offset;
    this.context.log.warn(
      "held a group at a record that no connected member may read or can take",
      {
        channel: this.channel.name,
        group: this.group.name,
        topic: message.topic,
        offset,
      },
    );
  }

  // ---------------------------------------------------------------------- what members are done with

  /** The record is with its member no more; undefined for one from before a seek. */
  #leaves({ offset, epoch }: WindowEntry): OpenRecord | undefined {
    const open = epoch === this.#epoch ? this.#open.get(offset) : undefined;
    if (open !== undefined) this.#leavesLane(open.lane);
    return open;
  }

  #leavesLane(lane: GroupLane): void {
    if (--lane.out > 0) return;
    lane.holder = undefined;
    if (!lane.empty) this.group.pumpSoon();
  }

  acknowledged(entry: WindowEntry): void {
    if (this.#leaves(entry) !== undefined) this.#done(entry.offset);
  }

  #done(offset: Offset): void {
    this.#open.delete(offset);
    this.#acknowledged.note(offset);
    const { position } = this;
    position.touch();
    if (position.unwritten === UNWRITTEN_RECORDS) {
      void this.context.drain.write(position, "connected");
    }
  }

  #giveBack(entry: WindowEntry): void {
    const open = this.#leaves(entry);
    if (open === undefined) return;
    this.#lanes.add(open, true);
    this.group.pumpSoon();
  }

  takesBack(entry: WindowEntry): boolean {
    this.#giveBack(entry);
    return true;
  }

  sessionEnded(entry: WindowEntry): void {
    this.#giveBack(entry);
  }

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  resend(entry: WindowEntry): boolean {
    return !this.takesBack(entry);
  }

  // ------------------------------------------------------------------------------------ the position

  /**
   * Stores the new position, then moves. `moved` runs before anything is delivered from there.
   * @throws StorageFailure; the group is then where it was
   */
  async seek(offset: Offset, moved: () => void): Promise<void> {
    let sessions: Set<Session> | undefined;
    await this.position.seek(offset, () => {
      this.#seeks++;
      sessions = this.#handovers?.seek(offset) ?? new Set();
      this.#heldAt = 0;
      this.#begin({ offset });
    });
    if (sessions === undefined) return;
    if (this.#handovers !== undefined) await this.#storeRows(sessions);
    this.#seeks--;
    moved();
    this.group.pumpSoon();
  }

  /** A row from before a seek would make a restart take its record for done. Members may have such rows too. */
  async #storeRows(sessions: Set<Session>): Promise<void> {
    for (const { session } of this.group.members.all) sessions.add(session);
    const windows = [...sessions].flatMap((session) => logReaders.of(session)?.window ?? []);
    await Promise.all(windows.map((window) => this.context.drain.write(window, "answering")));
  }

  /** Removes the stored position. @throws StorageFailure; the group then reads on */
  forget(): Promise<void> {
    return this.position.forget(async () => {
      await this.channel.store.dropPosition(groupReader(this.group.name), "departed");
      this.close();
    });
  }

  close(): void {
    this.#state = "closed";
    this.#cursor.drop();
    this.#unwatch();
    this.#expiry.close();
    this.group.removeFeed(this);
    this.position.close();
  }
}
