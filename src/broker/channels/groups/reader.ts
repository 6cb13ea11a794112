import { StorageClosed } from "../../../storage/contract.ts";
import type { ShareConfiguration } from "../../../config/configuration.ts";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { errorText } from "../../../platform/log/log.ts";
import { subtract } from "../../../storage/logs/offset_ranges.ts";
import { groupReader } from "../../../storage/sessions/readers.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  recordSize,
  type StoredRecord,
} from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { Session, SubscriptionGrant } from "../../session/session.ts";
import { storeRows } from "../../session/row_writer.ts";
import type { WindowEntry } from "../../session/window.ts";
import { type Feed, lagSeconds, type ShareGroup } from "../../share/group.ts";
import type { Member } from "../../share/member.ts";
import {
  Acknowledged,
  type ReaderPosition,
  type ReaderProgress,
  withDone,
} from "../append/acknowledged.ts";
import type { AppendChannel } from "../append/channel.ts";
import { mustAwaitFlush } from "../append/bridge_reader.ts";
import { AppendCursor, owedAfterSeek } from "../append/cursor.ts";
import { GroupExpiry } from "./expiry.ts";
import { GroupHandovers, type RestoredHandover } from "./handovers.ts";
import { type GroupLane, Lanes, type OpenRecord } from "./lanes.ts";
import type { PositionedReader } from "../append/retention.ts";
import { saveTo, StoredPosition } from "../append/stored_position.ts";
import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import { logAndWait } from "../../../platform/async/retry.ts";
import { type AttemptLimit, GroupAttempts, storeDeadRecord } from "./attempts.ts";
import { Outgoing } from "../../session/outgoing.ts";
import {
  admitReceiver,
  fitsPacket,
  type MessageSource,
  qosOf,
  screen,
  send,
} from "../../session/sending.ts";
import { Erasures } from "../../erasures.ts";
import { RemovedRecords } from "../append/removed_records.ts";
import type { Unread } from "../append/unread.ts";

/**
 * Reading ahead lets storage reads overlap with delivery. It also lets fast members continue while
 * records wait for a slow member.
 */
const AHEAD_RECORDS = 2_048;
const AHEAD_BYTES = 1024 * 1024;

/**
 * A consumer group's read position is written to storage at once when this many acknowledgements
 * are unsaved. Normally, the write waits for `broker.session.ack_commit_interval`. The limit bounds
 * the number of duplicates after a crash.
 */
const UNWRITTEN_RECORDS = 2_048;

interface GroupReaderOptions extends ShareConfiguration {
  /** True if the consumer group's topic filter matches topics of more than one channel. */
  readonly several: boolean;
  readonly limit: AttemptLimit | undefined;
}

export interface Lag {
  readonly position: Offset;
  /**
   * The number of records that the group has not acknowledged. The number may be too high, because
   * unread records are counted without checking the group's topic filter.
   */
  readonly records: number;
  /** The age in seconds of the oldest unacknowledged record. */
  readonly seconds: number;
  readonly inFlight: number;
}

/**
 * Delivers one append channel to one consumer group. The class keeps the group's read position, and
 * tracks which member has which record. Only the position is stored, so unacknowledged QoS 1
 * records are redelivered after a restart. A QoS 2 record counts as delivered once its assignment
 * to a member is stored.
 *
 * The states of a QoS 1 record:
 * ```
 * unread --load--> queued in memory --send--> with a member --PUBACK--> done
 *                         ^                         |
 *                         '-- the member's connection or session ends
 * ```
 */
export class GroupReader implements Feed, MessageSource, PositionedReader {
  readonly kind = "group";
  readonly position: StoredPosition;
  #owedFrom: Offset = 0;
  /** True from a time without a connected member until the group reads on behind any gap. */
  #wasAway = true;
  readonly #cursor: AppendCursor;
  readonly #removed: RemovedRecords;
  /** The records that are read and not yet acknowledged, in ascending order of offsets. */
  readonly #open = new TurnoverMap<Offset, OpenRecord>();
  #lanes = new Lanes();
  #acknowledged: Acknowledged;
  #attempts: GroupAttempts;
  /** Increases whenever the read position is reset, for example by a seek. */
  #epoch = 0;
  /**
   * The consumer group's progress in reading the channel:
   * - `reading`: there may be unread records.
   * - `following`: all records have been read, and the group waits for new ones.
   * - `resting`: no member is connected, and no records are buffered.
   * - `closed`: reading has stopped for good.
   */
  #state: "reading" | "following" | "resting" | "closed" = "reading";
  #fetching = false;
  /** The timestamp of the most recently read record. */
  #stamp: Nanoseconds = 0n;
  #heldAt: Offset = 0;
  readonly #unwatch: () => void;
  readonly expiry: GroupExpiry;
  /** The unsent records that are only for now, and that a member could take when they arrived. */
  readonly #atOnce = new Set<Offset>();
  /** Undefined until the first record is sent at QoS 2. */
  #handovers: GroupHandovers | undefined;
  /**
   * The number of seek requests that have not been answered yet. No record is delivered while this
   * number is above 0.
   */
  #seeks = 0;
  /** True if the last turn was left out for older messages of the channel's topics. */
  #isHeldBack = false;

  constructor(
    readonly group: ShareGroup,
    readonly channel: AppendChannel,
    stored: ReaderPosition,
    private readonly options: GroupReaderOptions,
    readonly context: Context,
  ) {
    const filters = [group.filter];
    this.#cursor = new AppendCursor(
      channel,
      stored.offset,
      () => filters,
      (position, floor) => this.#passed(position, floor),
      (start, end) => {
        // A lost QoS 2 handover was counted at the start, and is among the acknowledged records.
        while (start < end && this.#acknowledged.covers(start)) start++;
        if (start < end) channel.passedGap(groupReader(group.name), "group", start, end);
      },
    );
    this.#removed = new RemovedRecords(channel, (position, floor) => this.#passed(position, floor));
    this.#acknowledged = new Acknowledged(stored);
    this.#attempts = new GroupAttempts(options.limit?.maxAttempts);
    this.position = new StoredPosition({
      label: `${group.name} on ${channel.name}`,
      stored,
      current: () => this.#currentPosition(),
      save: saveTo(channel.store, groupReader(group.name), context.clock),
      flushes: channel.provider.flushes,
    }, context.drain);
    const hasDeadLetters = channel.policy.deadLetterOf !== undefined;
    this.expiry = new GroupExpiry(options, hasDeadLetters, context, () => group.pumpSoon());
    this.#unwatch = channel.watch(filters, (record) => this.#recorded(record));
    channel.otherReaders.add(this);
    group.addFeed(this);
  }

  /** The records below it are history that the group has asked for, and their deletion is no alert. */
  get owedFrom(): Offset {
    return this.#owedFrom;
  }

  oweFrom(offset: Offset): void {
    this.#owedFrom = offset;
    this.context.readerLosses.replays.add(this, this.#names);
  }

  get isReplaying(): boolean {
    return this.#state !== "closed" && this.#currentPosition().offset < this.#owedFrom;
  }

  get #next(): Offset {
    return this.#state === "following"
      ? Math.max(this.channel.end, this.#cursor.at)
      : this.#cursor.at;
  }

  #currentPosition(): ReaderPosition {
    const open = Iterator.from(this.#open.keys())
      .filter((offset) => !this.#handovers?.isReserved(offset));
    // The rows of QoS 2 handovers are removed once this is stored, so it must list every finished record.
    const most = this.#handovers === undefined ? undefined : Infinity;
    return this.#acknowledged.position(open, this.#next, most);
  }

  get #inFlight(): number {
    return this.#open.size - this.#lanes.length;
  }

  get inFlightBytes(): number {
    let bytes = -this.#lanes.bytes;
    for (const open of this.#open.values()) bytes += open.bytes;
    return bytes;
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

  get backlog(): Unread {
    return { open: this.#open.size, from: this.#next, done: this.#acknowledged.ahead };
  }

  /** True if retention has deleted a record that the group has yet to send. */
  get hasGap(): boolean {
    const floor = this.channel.store.floor();
    return this.#next < floor &&
        subtract([[this.#next, floor]], this.#acknowledged.ahead).length > 0 ||
      this.#lanes.firsts().some(({ record }) => record.offset < floor);
  }

  get progress(): ReaderProgress {
    const sent = Iterator.from(this.#open.values()).filter(({ entry }) => entry !== undefined);
    return {
      position: this.#acknowledged.position(this.#open.keys(), this.#next, Infinity),
      inFlight: sent.map(({ record }) => record.offset).toArray(),
    };
  }

  /** The offset of the oldest record that is due and that no connected member may read, if any. */
  get waitsForRightAt(): Offset | undefined {
    const connected = this.group.members.all.filter(({ session }) => session.outbox.connected);
    const { name } = this.channel;
    // A login back end is not asked about a member that has no room.
    const isHeld = ({ record: { message: { topic } } }: OpenRecord) =>
      !connected.some(({ session, ready }) =>
        ready ? session.mayRead(topic, name) : session.mightRead(topic, name)
      );
    const held = connected.length === 0 ? [] : this.#lanes.firsts().filter(isHeld);
    return held.length === 0 ? undefined : Math.min(...held.map(({ record }) => record.offset));
  }

  // ------------------------------------------------------------------------------------- reading

  #recorded(record: StoredRecord | undefined): void {
    if (record && this.group.members.takeAtOnce(record.message)) this.#atOnce.add(record.offset);
    if (this.#state !== "following") return;
    this.#state = "reading";
    this.#cursor.moveTo(Math.max(this.#cursor.at, record?.offset ?? 0));
    this.group.pump();
  }

  /**
   * Returns the next unacknowledged record if it is in memory. Otherwise returns undefined, and
   * starts a storage read if more records exist.
   */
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
      if (this.#state === "closed" || error instanceof StorageClosed) return;
      await logAndWait(
        "cannot read a channel for a group",
        { channel: this.channel.name, group: this.group.name, error: errorText(error) },
        this.context,
      );
    }
    this.#fetching = false;
    this.group.pumpSoon();
  }

  async skipOthers(below: Offset): Promise<void> {
    await this.#cursor.skipOthers(
      below,
      () => this.#state === "reading" || this.#state === "resting",
      ({ offset }) => !this.#acknowledged.covers(offset),
      ({ offset, message }) => {
        const isOver = message.properties.messageExpiry !== undefined &&
          this.expiry.isExpired(message, this.#atOnce.has(offset));
        if (isOver) this.context.counters.shareDropped("expired");
        return isOver;
      },
    );
    await this.position.storeIfBelow(below);
  }

  get #names() {
    return { channel: this.channel.name, reader: groupReader(this.group.name) };
  }

  #passed(position: Offset, floor: Offset): void {
    this.#attempts.passed(floor);
    this.channel.passed(groupReader(this.group.name), "group", position, floor);
    if (floor > this.owedFrom) {
      this.context.readerLosses.passed({ ...this.#names, isAway: !this.group.connected });
    }
    this.context.log.warn("retention removed records a group had not been sent", {
      channel: this.channel.name,
      group: this.group.name,
      lost: floor - position,
      floor,
    });
  }

  /**
   * Frees the buffered records while no member of the consumer group is connected. Only the
   * timestamp of the oldest record is kept, to report how far the group is behind.
   */
  #rest(): void {
    if (this.#open.size > 0 && this.#inFlight === 0) {
      this.#begin(this.#acknowledged.position(this.#open.keys(), this.#next, Infinity));
    }
    if (this.#state === "resting" || this.#peek() === undefined) return;
    this.#state = "resting";
    this.#cursor.drop();
  }

  #begin(position: ReaderPosition): void {
    this.#epoch++;
    this.#open.clear();
    this.#atOnce.clear();
    this.#lanes.close();
    this.#lanes = new Lanes();
    this.#acknowledged = new Acknowledged(position);
    this.#state = "reading";
    this.#cursor.drop();
    this.#cursor.moveTo(position.offset);
  }

  // ------------------------------------------------------------------------------------- sending

  get waiting(): boolean {
    return this.#lanes.length > 0;
  }

  get isHeldBack(): boolean {
    return this.#isHeldBack;
  }

  get isReleased(): boolean {
    return this.#isHeldBack && !this.channel.older!.holdsBackGroup(this.group);
  }

  unsentIn(channel: object): Offset | undefined {
    if (channel !== this.channel) return undefined;
    return Math.min(this.#next, ...this.#lanes.firsts().map(({ record }) => record.offset));
  }

  prepare(): boolean {
    this.#isHeldBack = false;
    if (this.#seeks > 0) return false;
    this.#lanes.unblock();
    if (!this.group.connected) {
      this.#wasAway = true;
      this.#rest();
      return false;
    }
    if (this.#wasAway && !this.hasGap) {
      this.#wasAway = false;
      this.context.readerLosses.absenceEnded(this.#names);
    }
    this.#isHeldBack = this.channel.older?.holdsBackGroup(this.group) === true;
    return !this.#isHeldBack;
  }

  step(): boolean {
    const lanes = this.#lanes;
    while (lanes.length < AHEAD_RECORDS && lanes.bytes < AHEAD_BYTES && lanes.mayGrow) {
      const record = this.#peek();
      if (record === undefined) break;
      const { offset, message } = record;
      const lane = lanes.of(this.group.members.sliceOf(message.topic));
      const erasures = Erasures.from(this.channel.store);
      const open = { record, bytes: recordSize(message), lane, erasures, entry: undefined };
      this.#cursor.moveTo(offset + 1);
      this.#open.set(offset, open);
      lanes.add(open, false);
    }
    return lanes.offer(this.#offer);
  }

  /**
   * Sends a record to a member of the consumer group, or drops it if it has expired or was removed.
   * Returns false if no member can take the record now.
   */
  readonly #offer = (open: OpenRecord): boolean => {
    const { record, bytes, lane } = open;
    const { members } = this.group;
    const { offset, message } = record;
    if (this.#removed.drops(message.topic, offset, open.erasures)) {
      this.#done(offset);
      return true;
    }
    const outgoing = Outgoing.ofChannel(record, offset, bytes);
    outgoing.atOnce = this.#atOnce.has(offset);
    const attempt = this.#attempts.next(offset);
    if (attempt > 1) outgoing.attempt = attempt;
    const verdict = screen(this, outgoing);
    if (verdict !== "send") {
      if (verdict === "expired") this.context.counters.shareDropped("expired");
      this.#done(offset);
      return true;
    }
    const suits = (member: Member) =>
      member.session.mightRead(message.topic, this.channel.name) &&
      fitsPacket(this, member.session, outgoing, this.#grantOf(member));
    const member = members.choose(
      lane.slice,
      suits,
      (each) =>
        this.#isNext(each, open) &&
        admitReceiver(this, each.session, outgoing, each.grant) === "send",
    );
    if (member === undefined) return !members.all.some(suits) && this.#skipOrHold(record);
    this.#atOnce.delete(offset);
    const tracker = qosOf(this, message, member) === 2 ? this.#useHandovers() : this;
    const sent = send(this, member.session, outgoing, this.#grantOf(member), tracker);
    if (typeof sent !== "object") {
      if (member.qos > 0) this.channel.downgraded(record, this.group.name);
      this.#done(offset);
      return true;
    }
    if (sent.qos === 2) members.sentAtQos2(member, sent);
    else {
      open.entry = sent;
      this.#attempts.sent(offset, member.session);
    }
    lane.holder = member.session;
    lane.out++;
    return true;
  };

  readonly #flushed = () => this.group.pumpSoon();

  #isNext(member: Member, { record, lane }: OpenRecord): boolean {
    const { members } = this.group;
    const { session } = member;
    if (members.ordered && lane.out > 0 && lane.holder !== session) return false;
    if (!this.#attempts.admits(session)) return false;
    if (mustAwaitFlush(session, this.channel.store, record.offset)) {
      this.channel.store.flushed?.onceAdvanced(this.#flushed);
      return false;
    }
    return qosOf(this, record.message, member) === 2
      ? !members.awaitsPubcomp(member)
      : !this.#handovers?.isStoring(session);
  }

  #grantOf({ grant }: Member): SubscriptionGrant {
    return this.options.several ? { ...grant, several: true } : grant;
  }

  upcoming({ topic }: BorrowedMessage): Iterable<Message> {
    return this.#lanes.of(this.group.members.sliceOf(topic)).upcoming();
  }

  #useHandovers(): GroupHandovers {
    return this.#handovers ??= new GroupHandovers({
      channel: this.channel.name,
      group: this.group.name,
      position: this.position,
      flushes: this.channel.provider.flushes,
      open: (offset) => this.#open.get(offset)!,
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

  /**
   * Marks as delivered the QoS 2 records that were assigned to members before the broker restarted.
   * The group's stored read position may be too old to include these deliveries. Without this call,
   * the group could send the records a second time.
   */
  restoreHandovers(restored: readonly RestoredHandover[]): void {
    this.#begin(withDone(this.position.stored, restored.map(({ offset }) => offset)));
    this.position.touch();
    for (const { session, entry } of restored) {
      if (entry !== undefined) this.#useHandovers().restore(session, entry);
    }
    this.group.pumpSoon();
  }

  /**
   * Handles a record that no connected member of the consumer group can receive. Returns true if
   * the group skips the record, and false if the group must wait. The group skips it in two cases:
   * - The record exceeds the members' Maximum Packet Size, and no member has a persistent session.
   * - The ACL forbids the record's topic to every member, although each may read other parts of the
   *   channel. This applies only with the ACL setting `wide_filters: narrow`, which leaves out
   *   forbidden messages instead of refusing the subscription, and to a back end's denials.
   */
  #skipOrHold(record: StoredRecord): boolean {
    const { offset, message } = record;
    if (this.group.members.askRights(message)) return false;
    const sessions = this.group.members.all.map(({ session }) => session);
    const mayRead = (session: Session) => session.mightRead(message.topic, this.channel.name);
    for (const session of sessions) {
      if (!mayRead(session)) session.access!.refusedRead(message.topic, this.channel.name);
    }
    // Where filters are narrowed, any client may join, so only members that may read the channel
    // can cause a skip.
    const narrowedAway = (session: Session) =>
      (session.access?.rules.asked !== undefined || session.access?.rules.narrows &&
          session.access.rules.verbs(this.channel.name).includes("read")) && !mayRead(session);
    const tooLarge = sessions.some((session) => session.outbox.connected && mayRead(session));
    if (tooLarge && !sessions.some(({ durable }) => durable)) {
      this.group.dropped(message, "too_large");
      this.#logSkipped(record);
    } else if (sessions.length === 0 || !sessions.every(narrowedAway)) {
      if (offset > this.#heldAt) this.#logHeld(record);
      this.#atOnce.delete(offset);
      this.expiry.watch(message);
      return false;
    }
    this.#done(offset);
    return true;
  }

  #logSkipped({ offset, message }: StoredRecord): void {
    this.context.log.warn(
      "a group skipped a record that exceeds the Maximum Packet Size of its members",
      { channel: this.channel.name, group: this.group.name, topic: message.topic, offset },
    );
  }

  #logHeld({ offset, message }: StoredRecord): void {
    this.#heldAt = offset;
    this.context.log.warn(
      "delivery to a group is paused, because the ACL or the Maximum Packet Size keeps the next record from every connected member",
      {
        channel: this.channel.name,
        group: this.group.name,
        topic: message.topic,
        offset,
      },
    );
  }

  // ---------------------------------------------------------------------- what members are done with

  /** Returns undefined if the read position was reset after the delivery was sent. */
  #openOf(entry: WindowEntry): OpenRecord | undefined {
    const open = this.#open.get(entry.offset);
    return open?.entry === entry ? open : undefined;
  }

  #leavesLane(lane: GroupLane): void {
    if (--lane.out > 0) return;
    lane.holder = undefined;
    if (!lane.empty) this.group.pumpSoon();
  }

  acknowledged(entry: WindowEntry): void {
    const open = this.#openOf(entry);
    if (open === undefined) return;
    this.#leavesLane(open.lane);
    this.#done(entry.offset);
  }

  #done(offset: Offset): void {
    this.#open.delete(offset);
    this.#atOnce.delete(offset);
    this.#attempts.finished(offset);
    this.#acknowledged.note(offset);
    const { position } = this;
    position.touch();
    if (position.unwritten === UNWRITTEN_RECORDS) {
      void this.context.drain.write(position, "connected");
    }
  }

  #giveBack(entry: WindowEntry, lost: boolean): void {
    const open = this.#openOf(entry);
    if (open === undefined) return;
    if (this.#attempts.returned(entry.offset, lost)) return void this.#deadLetter(open);
    this.#leavesLane(open.lane);
    this.#lanes.add(open, true);
    this.group.pumpSoon();
  }

  async #deadLetter({ record, lane }: OpenRecord): Promise<void> {
    const { channel, group } = this;
    const epoch = this.#epoch;
    const wanted = () => epoch === this.#epoch && this.#state !== "closed";
    const attempts = this.#attempts.next(record.offset) - 1;
    const failed = { record, channel, group: group.name, attempts, wanted };
    await storeDeadRecord(failed, this.options.limit!, this.context);
    if (!wanted()) return;
    this.#leavesLane(lane);
    this.#done(record.offset);
    group.pumpSoon();
  }

  takesBack(entry: WindowEntry, lost = false): boolean {
    this.#giveBack(entry, lost);
    return true;
  }

  sessionEnded(entry: WindowEntry): void {
    this.#giveBack(entry, false);
  }

  resend(entry: WindowEntry): boolean {
    return !this.takesBack(entry);
  }

  // ------------------------------------------------------------------------------------ the position

  /**
   * Stores `offset` as the consumer group's new read position and then moves the group to it. Calls
   * `moved` before any record is delivered from the new position.
   * @throws StorageFailure; the group then does not move, unless only the flush of its members' rows
   *   has failed
   */
  async seek(offset: Offset, moved: () => void): Promise<void> {
    let sessions: Set<Session> | undefined;
    await this.position.seek({ offset }, () => {
      const position = { offset };
      const owedFrom = owedAfterSeek(this.channel, this.owedFrom, this.#next);
      this.#seeks++;
      sessions = this.#handovers?.seek(offset) ?? new Set();
      this.#heldAt = 0;
      this.#attempts = new GroupAttempts(this.options.limit?.maxAttempts);
      this.#begin(position);
      this.oweFrom(owedFrom);
    });
    if (sessions === undefined) return;
    try {
      if (this.#handovers !== undefined) await this.#storeRows(sessions);
      moved();
    } finally {
      this.#seeks--;
      this.group.pumpSoon();
    }
  }

  /**
   * At a restart, the group treats every record that is stored as in flight as already delivered.
   * After a move backwards, old entries would make the group skip records that it must deliver
   * again.
   */
  async #storeRows(sessions: Set<Session>): Promise<void> {
    for (const { session } of this.group.members.all) sessions.add(session);
    const writers = [...sessions].flatMap((session) => session.rows ?? []);
    await storeRows(writers, this.context.drain);
  }

  /** @throws StorageFailure; the group then continues to read */
  forget(): Promise<void> {
    return this.position.forget(async () => {
      await this.channel.store.dropPosition(groupReader(this.group.name), "departed");
      this.close();
    });
  }

  close(): void {
    this.#state = "closed";
    this.#cursor.drop();
    this.#lanes.close();
    this.#unwatch();
    this.channel.otherReaders.delete(this);
    this.expiry.close();
    this.group.removeFeed(this);
    this.position.close();
  }
}
