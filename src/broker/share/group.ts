import type { StoredSubscription } from "../../storage/contract.ts";
import type { BorrowedMessage, Message, Offset } from "../../storage/record.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import type { Context } from "../context.ts";
import type { BroadcastLog, MemoryRecipient, Recipient } from "../broadcast/log.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { Owed } from "../broadcast/owed.ts";
import type { Session } from "../session/session.ts";
import { fullQueueFields } from "../session/shed.ts";
import type { WindowEntry } from "../session/window.ts";
import { Backlog, type BacklogOwner, type DueDelivery } from "./backlog.ts";
import { Member } from "./member.ts";
import { pumpQueue } from "../session/pump_queue.ts";
import { OWED_BYTES } from "../broadcast/owed.ts";
import { LiveBacklog } from "./live_backlog.ts";
import { Members } from "./members.ts";
import { ageOf, type Clock, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import { AckTimeout } from "./ack_timeout.ts";
import type { AssigningGroup, GroupPosition } from "../session/log_rows.ts";
import { Outgoing } from "../session/outgoing.ts";
import { admitReceiver, fitsPacket, qosOf, screen, send } from "../session/sending.ts";

const QUANTUM = 256;

/**
 * The suffix of a shared subscription's ShareName that makes the group "ordered": all messages of
 * one topic go to the same member, so that they stay in order.
 */
const ORDERED = ":ordered";

export interface Feed {
  /** True if this message source has a message that waits until a subscriber has room for it. */
  readonly waiting: boolean;
  /** True if the feed's last turn was left out for older messages of its topics. */
  readonly isHeldBack?: boolean;
  /** True if it was held back, and may go on now. */
  readonly isReleased?: boolean;
  /** Returns the lowest offset that the feed is yet to send, if it reads this channel. */
  unsentIn?(channel: object): Offset | undefined;
  /** Returns false if the feed has nothing to deliver. */
  prepare(): boolean;
  /** Returns false if there is no message, or if it must keep waiting. */
  step(): boolean;
}

/**
 * A shared subscription group, `$share/<ShareName>/<filter>`.
 *
 * Where a message waits depends on its kind:
 * - A record of an append channel stays in the channel.
 * - Any other QoS 1 or 2 message is stored, if a member has a persistent session.
 * - All remaining messages wait in memory, and only while a member is connected.
 */
export class ShareGroup implements Recipient, AssigningGroup, BacklogOwner {
  readonly kind = "share";
  /**
   * True if the group exists in storage. Messages are then stored for the group while its members
   * are offline. The code that creates or deletes the stored group must update this field.
   */
  kept = false;
  readonly members: Members;
  membersChanged: (() => void) | undefined;
  /** Returns true while a message of a `latest` channel must wait for older records of its topic. */
  awaitsRecords: ((topic: string) => boolean) | undefined;
  /** The topic of the queued message that has had to wait for those in the last turn. */
  #heldTopic: string | undefined;
  #feeds: Feed[];
  #channels = 0;
  #pumpAsked = false;
  #dueStamp: Nanoseconds = 0n;
  #pumping = false;
  readonly backlog: Backlog;
  readonly #live: LiveBacklog;
  readonly #logFeed: Feed;
  readonly #ackTimeout: AckTimeout | undefined;
  /**
   * Queued messages below this offset were stored before the last broker restart. The shared
   * subscription delivers them before any other message.
   *
   * The queue may hold an old message of a channel, and newer messages from that channel must not
   * overtake it.
   */
  logFirstBelow: Offset = 0;
  #assigned = 0;
  /** Prevents repeated warnings, and is cleared when the queue becomes empty. */
  #overflowing = false;

  constructor(
    readonly name: string,
    readonly filter: string,
    private readonly broadcastLog: BroadcastLog,
    readonly context: Context,
    expiresAfterMs: number | undefined,
    ackTimeoutMs?: number,
  ) {
    this.#ackTimeout = ackTimeoutMs === undefined
      ? undefined
      : new AckTimeout(this, ackTimeoutMs, broadcastLog.sessions, context);
    this.backlog = new Backlog(this, broadcastLog, context, expiresAfterMs);
    this.#live = new LiveBacklog(this, context);
    this.members = new Members(name.endsWith(`${ORDERED}/${filter}`));
    this.#logFeed = listFeed(this.backlog, () => this.#nextOfLog());
    this.#feeds = [this.#logFeed, listFeed(this.#live, () => this.#nextOfMemory())];
  }

  addFeed(feed: Feed): void {
    this.#feeds = [...this.#feeds, feed];
    this.#channels++;
    this.pumpSoon();
  }

  removeFeed(feed: Feed): void {
    this.#feeds = this.#feeds.filter((each) => each !== feed);
    this.#channels--;
  }

  unsentIn(channel: object): Offset | undefined {
    for (const feed of this.#feeds) {
      const offset = feed.unsentIn?.(channel);
      if (offset !== undefined) return offset;
    }
  }

  /** Returns a function that tells whether all that is now in the two queues has left them. */
  watchQueued(): () => boolean {
    const end = this.broadcastLog.end;
    const live = new WeakSet(this.#live.upcoming());
    return () => {
      const { first } = this.#live;
      return !this.backlog.hasBelow(end) && (first === undefined || !live.has(first.message));
    };
  }

  /**
   * How far the shared subscription is behind: the number of queued messages, and the age in
   * seconds of the oldest. Both the stored and the in-memory queue count. Unread messages in append
   * channels do not.
   */
  get lag(): { readonly records: number; readonly seconds: number } {
    const { clock } = this.context;
    const logged = this.backlog.length > 0 ? lagSeconds(this.#dueStamp, clock) : 0;
    return {
      records: this.backlog.length + this.#live.length,
      seconds: Math.max(logged, lagSeconds(this.#live.first?.message.timestamp ?? 0n, clock)),
    };
  }

  get readsChannels(): boolean {
    return this.#channels > 0;
  }

  get size(): number {
    return this.members.all.length;
  }

  get waitingBytes(): number {
    return this.backlog.length * OWED_BYTES + this.#live.bytes;
  }

  get queues(): readonly [Backlog, LiveBacklog] {
    return [this.backlog, this.#live];
  }

  get connected(): boolean {
    return this.members.all.some(({ session }) => session.outbox.connected);
  }

  get progress(): number {
    return this.#assigned;
  }

  get mayBeReading(): boolean {
    return this.members.all.some(({ session }) => session.outbox.mayBeReading);
  }

  member(session: Session): Member | undefined {
    return this.members.of(session);
  }

  join(session: Session, subscription: StoredSubscription): void {
    const known = this.members.of(session);
    if (known !== undefined) {
      known.resubscribe(subscription);
      return;
    }
    const member = new Member(this, session, subscription);
    this.members.add(member);
    if (session.link !== undefined) this.context.subscriberLosses.absenceEnded(this.name);
    session.outbox.addSource(member);
    session.outbox.wake(member);
    this.membersChanged?.();
  }

  /** Messages that were sent to the session and are not yet acknowledged stay with it. */
  leave(session: Session): void {
    const member = this.members.of(session);
    if (member === undefined) return;
    this.members.remove(member);
    session.outbox.removeSource(member);
    if (session.lifetime.unstored && !this.#hasBacklog) this.backlog.clear();
    this.pumpSoon();
    this.membersChanged?.();
  }

  get someKept(): boolean {
    return this.members.all.some((member) => member.kept);
  }

  /** True if the group will be stored with a member's session, once storage has room for that. */
  get awaitsRoom(): boolean {
    return !this.kept && this.members.all.some(({ session }) => session.awaitsRoom);
  }

  get #hasBacklog(): boolean {
    return this.kept || this.awaitsRoom;
  }

  otherKept(session: Session): boolean {
    return this.members.all.some((member) => member.session !== session && member.kept);
  }

  carrier(): string | undefined {
    return this.members.all.find(({ kept, session }) =>
      kept && !session.lifetime.frozen && !session.ended
    )
      ?.session.clientId;
  }

  keeps(message: BorrowedMessage): boolean {
    return message.qos > 0 && this.#hasBacklog && this.members.all.some(({ qos }) => qos > 0);
  }

  owe(owed: Owed, onlyForNow?: Message): void {
    if (onlyForNow && this.members.takeAtOnce(onlyForNow)) this.backlog.atOnce.add(owed.offset);
    this.backlog.owe(owed);
    this.pump();
    // The last durable member left while the message was being stored, so drop it if no member took
    // it now.
    if (!this.#hasBacklog) this.backlog.clear();
  }

  offer(message: Message, ofChannel: boolean): void {
    this.#ackTimeout?.watch();
    this.backlog.position.bypassed();
    const offered = fromMemory(message, ofChannel);
    offered.atOnce = this.members.takeAtOnce(message);
    if (this.#live.length === 0 && this.#place(offered)) return;
    this.#live.add(offered);
    this.pump();
  }

  /**
   * Returns false if the message must wait because all suitable members are busy. Returns true if
   * it was sent or dropped. It is dropped if it has expired, or if no connected member is allowed
   * and able to receive it.
   */
  #place(outgoing: Outgoing, lastChance = false): boolean {
    if (screen(this, outgoing) !== "send") return true;
    if (this.#holds(outgoing)) return false;
    const member = this.#choose(outgoing, lastChance);
    if (member !== undefined) this.#sendUnstored(member, outgoing);
    else if (this.members.all.some((each) => this.#suits(each, outgoing))) return false;
    else this.dropped(outgoing.message, "too_large");
    return true;
  }

  #holds({ channelOffset, message: { topic } }: Outgoing): boolean {
    if (channelOffset === undefined || !this.#awaitsRecords(topic)) return false;
    this.#heldTopic = topic;
    return true;
  }

  /** A reader that is held back may itself wait for the queues, which then must not wait for it. */
  #awaitsRecords(topic: string): boolean {
    return this.awaitsRecords?.(topic) === true && !this.#feeds.some((feed) => feed.isHeldBack);
  }

  /** Counts a message that no member gets. It is a loss only if one would have got it at QoS 1 or 2. */
  dropped(message: Message, cause: SubscriberLossCause): void {
    this.context.counters.sessionDeliveriesDropped.add("no_shared_member");
    const wasOwed = message.qos > 0 &&
      this.members.all.some((member) =>
        member.qos > 0 && member.session.outbox.connected && member.mayReceive(message)
      );
    if (wasOwed) this.context.subscriberLosses.ofShare(this, cause);
  }

  #suits(member: Member, outgoing: Outgoing): boolean {
    return member.mayReceive(outgoing.message) &&
      fitsPacket(this, member.session, outgoing, member.grant);
  }

  /**
   * Offers the message that a full queue is about to drop, also to members that have yet to complete
   * a QoS 2 delivery. Returns false if none has room.
   */
  lastChance(oldest: Outgoing): boolean {
    return this.members.all.some((each) => this.members.awaitsPubcomp(each)) &&
      this.#place(oldest, true);
  }

  overflowed(cause: SubscriberLossCause): void {
    if (this.#overflowing) return;
    this.#overflowing = true;
    const remedy = "more members, or an append channel for its topics";
    this.context.log.warn(
      "a shared subscription's queue is full; its oldest messages are dropped",
      { group: this.name, ...fullQueueFields(cause, remedy) },
    );
  }

  pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    this.#ackTimeout?.watch();
    try {
      const logFirst = this.backlog.hasBelow(this.logFirstBelow) && this.connected;
      const due = logFirst ? [this.#logFeed] : this.#feeds.filter((feed) => feed.prepare());
      this.#heldTopic = undefined;
      this.#takeTurns(due);
      const isReleased = logFirst ? !this.backlog.hasBelow(this.logFirstBelow) : this.#isReleased;
      if (due.length > 0 || isReleased) {
        this.pumpSoon();
      } else if (this.#feeds.some(({ waiting }) => waiting)) this.#wait();
      if (this.backlog.length + this.#live.length === 0) this.#overflowing = false;
    } finally {
      this.#pumping = false;
    }
  }

  get #isReleased(): boolean {
    return this.#feeds.some((feed) => feed.isReleased) ||
      this.#heldTopic !== undefined && !this.#awaitsRecords(this.#heldTopic);
  }

  /**
   * A feed that has nothing more to deliver is removed from `due`. For fairness, the feed that went
   * first goes last in the next batch.
   */
  #takeTurns(due: Feed[]): void {
    const [first] = due;
    const before = this.context.counters.delivered;
    const contested = due.length > 1;
    for (let steps = 0, at = 0; steps < QUANTUM && due.length > 0; steps++) {
      at %= due.length;
      if (due[at].step()) at++;
      else due.splice(at, 1);
    }
    if (!contested || this.context.counters.delivered === before) return;
    this.#feeds = [...this.#feeds.filter((feed) => feed !== first), first];
  }

  roomMade(): void {
    this.pumpSoon();
  }

  pumpSoon(): void {
    if (this.#pumpAsked) return;
    this.#pumpAsked = true;
    pumpQueue.ask(() => {
      this.#pumpAsked = false;
      this.pump();
    });
  }

  /** Returns false if there is no stored message, or if it must wait. */
  #nextOfLog(): boolean {
    const due = this.backlog.due();
    if (due === undefined) return false;
    const { message } = due.outgoing;
    this.#dueStamp = message.timestamp;
    if (this.#holds(due.outgoing)) {
      // All before it have been sent, and the channel that it waits for must get its turns.
      this.logFirstBelow = 0;
      return false;
    }
    const member = this.#choose(due.outgoing, false);
    if (member !== undefined) this.#sendStored(member, due);
    else if (this.#isForbidden(message)) this.backlog.forbid();
    else return false;
    return true;
  }

  #nextOfMemory(): boolean {
    const { first } = this.#live;
    if (first === undefined || !this.#place(first)) return false;
    this.#live.shift();
    return true;
  }

  /**
   * Returns true if the group has members but none of them has permission to read `message`. Such a
   * message is dropped, because it would block the messages behind it.
   */
  #isForbidden(message: Message): boolean {
    const { all } = this.members;
    if (all.some((member) => member.session.outbox.connected && member.mayReceive(message))) {
      return false;
    }
    if (this.connected && this.members.askRights(message)) return false;
    return all.length > 0 && !all.some((member) => member.mayReceive(message));
  }

  #wait(): void {
    for (const member of this.members.all) {
      if (member.session.link !== undefined) member.session.outbox.park(member);
    }
  }

  #choose(outgoing: Outgoing, lastChance: boolean): Member | undefined {
    const { members } = this;
    const { message } = outgoing;
    const member = members.choose(
      members.sliceOf(message.topic),
      (each) => this.#suits(each, outgoing),
      (each) =>
        (lastChance || qosOf(this, message, each) < 2 || !members.awaitsPubcomp(each)) &&
        admitReceiver(this, each.session, outgoing, each.grant) === "send",
    );
    if (member !== undefined) this.#assigned++;
    return member;
  }

  *upcoming(): Iterable<Message> {
    yield* this.#live.upcoming();
    yield* this.backlog.upcoming();
  }

  #sendStored(member: Member, due: DueDelivery): void {
    const { outgoing, outgoing: { offset } } = due;
    const qos = qosOf(this, outgoing.message, member);
    if (qos === 0 || !member.kept) {
      this.backlog.lentTo(due, qos === 1);
      this.#sendUnstored(member, outgoing);
      if (qos === 0) this.backlog.finished(offset);
      return;
    }
    const { log } = member.session.rows!;
    this.backlog.assignTo(log, due);
    outgoing.assignment = { group: this, offset };
    send(this, member.session, outgoing, member.grant, log);
  }

  /** Sends without recording in storage which member has the message. */
  #sendUnstored(member: Member, outgoing: Outgoing): void {
    const sent = send(this, member.session, outgoing, member.grant, member);
    if (typeof sent === "object" && sent.qos === 2) this.members.sentAtQos2(member, sent);
  }

  get position(): GroupPosition {
    return this.backlog.position;
  }

  finished(offset: Offset): void {
    this.backlog.finished(offset);
  }

  giveBack(offset: Offset, bytes: number): void {
    this.backlog.giveBack(offset, bytes);
    this.pump();
  }

  lost(): void {
    this.context.counters.shareDropped("storage_full");
  }

  reportLoss(): void {
    this.context.subscriberLosses.ofShare(this, "storage_full");
  }

  get fromMemory(): MemoryRecipient | undefined {
    const served = this.members.all.some(({ session }) => logReaders.of(session)?.fromMemory);
    return served ? this : undefined;
  }

  finishedInMemory(offset: Offset): void {
    if (offset > 0) this.backlog.finished(offset);
  }

  options(session: Session) {
    return this.members.of(session)?.grant ?? { retainAsPublished: false, identifiers: [] };
  }

  /**
   * Requeues messages that a session got from this shared subscription and never acknowledged.
   * Called when the session ends, or when its client exceeds the acknowledgement timeout. The
   * session may have unsubscribed long ago.
   *
   * A QoS 2 message that was already sent is dropped instead, because the client may have received
   * it.
   *
   * A stored message is dropped too if the group has no persistent member left. Without a
   * persistent member, the group has no stored queue to put the message in.
   */
  endedInMemory(entries: readonly WindowEntry[]): void {
    const returned: Outgoing[] = [];
    for (const { qos, state, offset, delivery: { message, labels } } of entries) {
      if (state === "received" || state === "released") this.finishedInMemory(offset);
      else if (qos === 2 && state === "sent") {
        this.context.counters.shareDropped("member_ended");
        this.finishedInMemory(offset);
      } else if (offset === 0) {
        // Only the message of a channel has labels.
        returned.push(fromMemory(message, labels.length > 0));
      } else if (this.#hasBacklog) this.backlog.lentReturns(offset);
      else {
        this.context.counters.shareDropped("no_member_left");
        this.finishedInMemory(offset);
      }
    }
    this.#live.giveBack(returned);
    this.pump();
  }
}

/** Returns 0 if the record has no timestamp. */
export function lagSeconds(stamp: Nanoseconds, clock: Clock): number {
  return stamp === 0n ? 0 : toMilliseconds(ageOf(stamp, clock.wall())) / 1_000;
}

function fromMemory(message: Message, ofChannel: boolean): Outgoing {
  return ofChannel ? Outgoing.ofChannel({ offset: 0, message }) : new Outgoing(message);
}

function listFeed(list: { readonly length: number }, step: () => boolean): Feed {
  return {
    get waiting() {
      return list.length > 0;
    },
    prepare: () => list.length > 0,
    step,
  };
}
