import type { StoredSubscription } from "../../storage/contract.ts";
import {
  type Message,
  NO_HEADERS,
  type Offset,
  type QoS,
  recordSize,
} from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { channelExpiry, channelLabels, isExpired, remainingExpiry } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import type { BroadcastLog, Debt } from "../broadcast/log.ts";
import type { HandingGroup } from "../broadcast/handing.ts";
import type { LogWindow } from "../broadcast/log_window.ts";
import type { Owed } from "../broadcast/owed.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import { Backlog, type BacklogOwner, type DueDelivery } from "./backlog.ts";
import { Member } from "./member.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import { pumpTurns } from "../session/pump_turns.ts";
import { LiveBacklog, type LiveEntry } from "./live_backlog.ts";
import { Members } from "./members.ts";
import { ageOf, type Clock, type Nanoseconds, toMilliseconds } from "../../platform/clock.ts";

/** Deliveries handed out in one go before other work has its turn. */
const QUANTUM = 256;

/** A ShareName that ends so keeps each topic with one member. */
const ORDERED = ":ordered";

/** Where a group's messages come from: the broadcast log, memory, or an append channel. */
export interface Feed {
  /** Something waits for a member to have room. */
  readonly waiting: boolean;
  /** Members or their room may have changed. False: it has no step to take. */
  prepare(): boolean;
  /** Deals with one message. False: it can do nothing more for now. */
  step(): boolean;
}

/**
 * One shared group, `$share/<ShareName>/<filter>`: each message goes to one of its
 * members.
 *
 * Append channels are read by feeds that their folder adds. Of everything else, QoS 1 and 2 messages are
 * owed through the broadcast log as long as a member's session outlives its connection; the rest waits in
 * memory, and only for a member that is connected.
 */
export class ShareGroup implements Debt, HandingGroup, BacklogOwner {
  /** The session store keeps a cursor of it: set by whoever stored it, cleared by whoever ended it. */
  kept = false;
  readonly members: Members;
  /** Hears of every join and leave. */
  membersChanged: (() => void) | undefined;
  /** In the order of their turns. */
  #feeds: Feed[];
  #channels = 0;
  #pumpAsked = false;
  /** The time of the message that was last due from the log. */
  #dueStamp: Nanoseconds = 0n;
  #pumping = false;
  readonly backlog: Backlog;
  readonly #live: LiveBacklog;
  readonly #logFeed: Feed;
  /** What the log held for it below this offset at the start goes first: it may be copies of older records. */
  logFirstBelow: Offset = 0;
  /** Deliveries handed to members so far. */
  #handed = 0;
  /** The log was told of the bound, and the group has not caught up since. */
  #overflowing = false;

  constructor(
    readonly name: string,
    /** The filter inside. */
    readonly filter: string,
    broadcastLog: BroadcastLog,
    private readonly context: Context,
    expiresAfterMs: number | undefined,
  ) {
    this.backlog = new Backlog(this, broadcastLog, context, expiresAfterMs, 0);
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

  /** What waits for a member in the broadcast log and in memory, and the age of the oldest. */
  get lag(): { readonly records: number; readonly seconds: number } {
    const { clock } = this.context;
    const logged = this.backlog.length > 0 ? lagSeconds(this.#dueStamp, clock) : 0;
    return {
      records: this.backlog.length + this.#live.length,
      seconds: Math.max(logged, lagSeconds(this.#live.first?.message.timestamp ?? 0n, clock)),
    };
  }

  /** It has a position in some append channel. */
  get readsChannels(): boolean {
    return this.#channels > 0;
  }

  // --------------------------------------------------------------------------------------- members

  get size(): number {
    return this.members.all.length;
  }

  get connected(): boolean {
    return this.members.all.some(({ session }) => session.outbox.connected);
  }

  get progress(): number {
    return this.#handed;
  }

  get mayBeReading(): boolean {
    return this.members.all.some(({ session }) => session.outbox.mayBeReading);
  }

  member(session: Session): Member | undefined {
    return this.members.of(session);
  }

  /** The session has the group's filter, or changed its options. */
  join(session: Session, subscription: StoredSubscription): void {
    const known = this.members.of(session);
    if (known !== undefined) {
      known.subscription = subscription;
      return;
    }
    const member = new Member(this, session, subscription);
    this.members.add(member);
    session.outbox.addSource(member);
    logReaders.of(session)?.addSource(member);
    session.outbox.wake(member);
    this.membersChanged?.();
  }

  /** The session is a member no more. What it has on its wire stays with it. */
  leave(session: Session): void {
    const member = this.members.of(session);
    if (member === undefined) return;
    this.members.remove(member);
    session.outbox.removeSource(member);
    logReaders.of(session)?.removeSource(member);
    this.pumpSoon();
    this.membersChanged?.();
  }

  /** True while some member's session outlives its connection. */
  get someKept(): boolean {
    return this.members.all.some((member) => member.kept);
  }

  /** A member other than `session` whose session the store keeps. */
  otherKept(session: Session): boolean {
    return this.members.all.some((member) => member.session !== session && member.kept);
  }

  carrier(): string | undefined {
    return this.members.all.find(({ kept, session }) =>
      kept && !session.lifetime.frozen && !session.ended
    )
      ?.session.clientId;
  }

  // ---------------------------------------------------------------------------------------- offers

  /** True when `message` is owed through the log: it may wait for a member. */
  keeps(message: Message): boolean {
    return this.kept && message.qos > 0 && this.members.all.some(({ qos }) => qos > 0);
  }

  /** One more message of the log is owed to the group; what waits already goes first. */
  owe(owed: Owed): void {
    this.backlog.owe(owed);
    this.pump();
    // Its last such member left while the message was being stored: whoever could not take it now is lost.
    if (!this.kept) this.backlog.clear();
  }

  /** Hands `message` to a connected member as soon as one has room. `ofChannel`: it is a channel's record. */
  offer(message: Message, ofChannel: boolean): void {
    const offered = { message, bytes: recordSize(message), ofChannel };
    if (this.#live.length === 0 && this.#place(offered)) return;
    this.#live.add(offered);
    this.pump();
  }

  /** False: it has to wait for room. */
  #place({ message, bytes, ofChannel }: LiveEntry): boolean {
    if (isExpired(message, this.context.clock.wall())) return true;
    const member = this.#choose(message, bytes, ofChannel);
    if (member !== undefined) this.#sendFromMemory(member, 0, message, bytes, ofChannel);
    else if (this.members.all.some((each) => this.#suits(each, message, ofChannel))) return false;
    else this.context.counters.sessionDeliveriesDropped.add("no_shared_member");
    return true;
  }

  #suits(member: Member, message: Message, ofChannel: boolean): boolean {
    return member.mayReceive(message) && member.takes(this.#delivery(member, message, ofChannel));
  }

  overflowed(): void {
    if (this.#overflowing) return;
    this.#overflowing = true;
    this.context.log.warn(
      "a shared group holds limits.session_queue_bytes: its oldest messages are dropped",
      { group: this.name, remedy: "more members, or an append channel for its topics" },
    );
  }

  /** Hands out what waits, from each feed in turn, as far as members can take it. */
  pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    try {
      const logFirst = this.backlog.hasBelow(this.logFirstBelow) && this.connected;
      const due = logFirst ? [this.#logFeed] : this.#feeds.filter((feed) => feed.prepare());
      this.#takeTurns(due);
      if (due.length > 0 || (logFirst && !this.backlog.hasBelow(this.logFirstBelow))) {
        this.pumpSoon();
      } else if (this.#feeds.some(({ waiting }) => waiting)) this.#wait();
      if (this.backlog.length + this.#live.length === 0) this.#overflowing = false;
    } finally {
      this.#pumping = false;
    }
  }

  /** Leaves in `due` the feeds that could go on. Whichever had room first is asked last the next time. */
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

  pumpSoon(): void {
    if (this.#pumpAsked) return;
    this.#pumpAsked = true;
    pumpTurns.ask(() => {
      this.#pumpAsked = false;
      this.pump();
    });
  }

  /** False: nothing of the log can go now. */
  #nextOfLog(): boolean {
    const due = this.backlog.due();
    if (due === undefined) return false;
    const { message, owed } = due;
    this.#dueStamp = message.timestamp;
    const member = this.#choose(message, owed.bytes, message.groupCopy);
    if (member !== undefined) this.#hand(member, due);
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

  /** No member may read it, whoever has room: waiting for one would hold up what follows. */
  #isForbidden(message: Message): boolean {
    return this.members.all.length > 0 &&
      !this.members.all.some((member) => member.mayReceive(message));
  }

  /** Whoever makes room first goes on. */
  #wait(): void {
    for (const member of this.members.all) {
      if (member.session.link !== undefined) member.session.outbox.park(member);
    }
  }

  /** Who gets the message now; undefined for nobody. */
  #choose(message: Message, bytes: number, ofChannel: boolean): Member | undefined {
    const member = this.members.choose(
      this.members.sliceOf(message.topic),
      (each) => this.#suits(each, message, ofChannel),
      (each) => this.#fits(each, message, bytes),
    );
    if (member !== undefined) this.#handed++;
    return member;
  }

  #fits(member: Member, message: Message, bytes: number): boolean {
    const { session } = member;
    if (Math.min(member.qos, message.qos) === 0) {
      return !logReaders.of(session)?.window.storing;
    }
    if (member.kept && logReaders.of(session)!.window.full) {
      logReaders.of(session)!.window.makeRoom();
      return false;
    }
    return session.outbox.fits(bytes);
  }

  #delivery(
    member: Member,
    message: Message,
    ofChannel: boolean,
  ): Delivery {
    const expires = message.properties.messageExpiry !== undefined;
    const { clock } = this.context;
    return {
      message,
      qos: Math.min(member.qos, message.qos) as QoS,
      retain: member.subscription.retainAsPublished && message.retain,
      identifiers: member.identifiers,
      // Split among members, an offset tells nobody anything.
      labels: ofChannel ? channelLabels({ offset: 0, message }, undefined, undefined) : NO_HEADERS,
      expiry: !expires
        ? undefined
        : ofChannel
        ? channelExpiry(message, clock)
        : remainingExpiry(message, clock.wall()),
    };
  }

  #hand(member: Member, due: DueDelivery): void {
    const { owed: { offset, bytes }, message, returned } = due;
    const delivery = this.#delivery(member, message, message.groupCopy);
    if (delivery.qos === 0 || !member.kept) {
      this.backlog.lentTo(due, delivery.qos === 1);
      this.#sendFromMemory(member, offset, message, bytes, message.groupCopy);
      if (delivery.qos === 0) this.backlog.finished(offset);
      return;
    }
    const { window } = logReaders.of(member.session)!;
    this.backlog.handedTo(window, due);
    window.hand({ offset, bytes, delivery, dup: false, group: this, returned });
    this.context.counters.delivered++;
  }

  #sendFromMemory(
    member: Member,
    offset: Offset,
    message: Message,
    bytes: number,
    ofChannel: boolean,
  ): void {
    const delivery = this.#delivery(member, message, ofChannel);
    const { session } = member;
    if (delivery.qos === 0) session.outbox.sendUnacknowledged(delivery);
    else session.outbox.send(member, offset, ofChannel ? 1 : 0, delivery, bytes);
    this.context.counters.delivered++;
  }

  // -------------------------------------------------------------------- what members are done with

  cursorWith(window: LogWindow): Offset {
    return this.backlog.cursorWith(window);
  }

  handOverStored(offset: Offset): void {
    this.backlog.handOverStored(offset);
  }

  cursorStored(cursor: Offset): void {
    this.backlog.cursorStored(cursor);
  }

  finished(offset: Offset): void {
    this.backlog.finished(offset);
  }

  giveBack(offset: Offset, bytes: number): void {
    this.backlog.giveBack(offset, bytes);
    this.pump();
  }

  rowStale(offset: Offset): void {
    this.backlog.rowStale(offset);
  }

  /** A message owed to the group found no room in the log. */
  lost(): void {
    this.context.counters.shareDropped("storage_full");
  }

  finishedInMemory(offset: Offset): void {
    if (offset > 0) this.backlog.finished(offset);
  }

  options(session: Session) {
    const member = this.members.of(session);
    return {
      retainAsPublished: member?.subscription.retainAsPublished ?? false,
      identifiers: member?.identifiers ?? [],
    };
  }

  // ---------------------------------------------------------------------- the end of a member

  /**
   * What an ending session had from the group out of memory goes to others or is counted. Called after
   * `leave`, which may be long ago.
   */
  endedInMemory(entries: readonly WindowEntry[]): void {
    const returned: LiveEntry[] = [];
    for (const { qos, state, offset, epoch, delivery: { message } } of entries) {
      if (state === "received" || state === "released") this.finishedInMemory(offset);
      else if (qos === 2 && state === "sent") {
        this.context.counters.shareDropped("member_ended");
        this.finishedInMemory(offset);
      } else if (offset === 0) {
        returned.push({ message, bytes: recordSize(message), ofChannel: epoch === 1 });
      } else if (this.kept) this.backlog.lentReturns(offset);
      else {
        this.context.counters.shareDropped("no_member_left");
        this.finishedInMemory(offset);
      }
    }
    this.#live.giveBack(returned);
    this.pump();
  }
}

/** How long a record of that time has waited; 0 for one without a time. */
export function lagSeconds(stamp: Nanoseconds, clock: Clock): number {
  return stamp === 0n ? 0 : toMilliseconds(ageOf(stamp, clock.wall())) / 1_000;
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
