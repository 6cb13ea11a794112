import type { OrderPlace } from "../../../platform/async/in_order.ts";
import { type Message, type Offset, ownedMessage } from "../../../storage/record.ts";
import { isAlert } from "../../../topics/filter.ts";
import type { Audience } from "../../broadcast/broadcast.ts";
import type { MemoryRecipient, Recipient } from "../../broadcast/log.ts";
import { type LogReader, logReaders } from "../../broadcast/log_reader.ts";
import type { OrderKey } from "../../broadcast/publish_order.ts";
import { Outgoing } from "../../session/outgoing.ts";
import type { Session } from "../../session/session.ts";
import type { ShareGroup } from "../../share/group.ts";
import type { Accepted, Destinations, PublishCallback } from "../pipeline.ts";
import { AheadDelivery } from "./ahead_delivery.ts";
import { Retaining } from "./retaining.ts";

const NOBODY: readonly never[] = [];

/**
 * Takes one message on an ordinary topic to its subscribers, in two steps:
 *
 * 1. At its turn in the `PublishOrder`, it is sent to the connected ones.
 * 2. Once it is in the broadcast log, it is queued for the durable ones that have not got it.
 *
 * Without `goAhead`, both steps follow `written`. The publisher's answer is not its concern.
 */
export class OrdinaryDelivery {
  /** The sessions and groups for which the message is stored, and that have not got it yet. */
  owed: readonly Recipient[];
  /** Undefined unless the message is retained. */
  readonly retaining: Retaining | undefined;
  readonly #keeping: readonly ShareGroup[];
  readonly #key: OrderKey;
  /** Undefined if the message need not wait for its turn. */
  readonly #turn: OrderPlace<OrderKey> | undefined;
  #message: Message | undefined;
  #state: "accepted" | "in line" | "sent" = "accepted";
  /** True if it has waited for an earlier message, which may now be in a session's stored queue. */
  #hasWaited = false;
  #outcome: "written" | "refused" | undefined;
  /** The offset in the log, or 0. It is only expected while there is no outcome. */
  #offset: Offset = 0;
  #fromMemory: readonly MemoryRecipient[] | undefined;
  #ahead: AheadDelivery[] | undefined;
  /** The sessions that count the message as coming, and its place in the order of the second step. */
  #awaiting: { readonly readers: readonly LogReader[]; place: OrderPlace<OrderKey> } | undefined;

  /** @param stores false if nothing is written for the message, unless it is retained */
  constructor(
    private readonly destinations: Destinations,
    private readonly accepted: Accepted,
    private readonly audience: Audience,
    private readonly callback: PublishCallback,
    private readonly bytes: number,
    stores: boolean,
  ) {
    const { message, groups } = accepted;
    const { order } = destinations.broadcast;
    this.#keeping = groups.length === 0 ? NOBODY : groups.filter((group) => group.keeps(message));
    this.owed = this.#keeping.length === 0
      ? audience.recipients
      : [...audience.recipients, ...this.#keeping];
    this.#key = callback.orderKey ?? message.clientId;
    this.#turn = order.publish(message, stores || this.owed.length > 0, this.#key);
    if (message.retain) this.retaining = new Retaining(destinations.broadcast, message.topic);
  }

  get hasTurn(): boolean {
    return this.#turn !== undefined;
  }

  /** True until the message has gone to the connected subscribers. */
  get isUnsent(): boolean {
    return this.#state !== "sent";
  }

  /** @param expected the offset that the log should give the message, or 0 if none can be told */
  goAhead(expected: Offset): void {
    if (this.#outcome !== undefined) return;
    this.#offset = expected;
    this.#getInLine();
  }

  /**
   * Says that the log has the message at `offset`, or will not get it if that is 0. Only the first
   * outcome counts.
   * @param fromMemory those of `owed` that get it all the same, although the log had no room
   */
  written(offset: Offset, fromMemory?: readonly MemoryRecipient[]): void {
    if (this.#outcome !== undefined) return;
    this.#fromMemory = fromMemory;
    this.#end("written", offset);
  }

  /**
   * Like `written`, before the flush. Behind an older row that waits for its flush, the message waits too,
   * because a session orders its stored messages and those in memory by their offsets.
   */
  committed(offset: Offset): void {
    if (offset <= this.destinations.broadcastLog.end) this.written(offset);
  }

  /** @param offset where the log has the message all the same, or 0 */
  refused(offset: Offset): void {
    if (this.#outcome !== undefined) return;
    if (offset > 0) this.destinations.broadcastLog.recorded(offset, this.accepted.message, []);
    this.#end("refused", 0);
  }

  #end(outcome: "written" | "refused", offset: Offset): void {
    this.#outcome = outcome;
    this.#offset = offset;
    if (this.#state === "accepted") this.#getInLine();
    else if (this.#awaiting !== undefined) this.#queueInOrder();
  }

  #getInLine(): void {
    const { message, subscribers, groups } = this.accepted;
    // A reading that only goes into a table needs no copy. A retained one may find a new subscriber.
    const isWanted = subscribers.length > 0 || groups.length > 0 || message.retain;
    if (isWanted && this.#outcome !== "refused") this.#message = ownedMessage(message);
    this.#state = "in line";
    if (this.#turn === undefined) this.run();
    else this.destinations.broadcast.order.whenDue(this.#turn, this);
    this.#hasWaited = this.isUnsent;
  }

  /** The first step. */
  run(): void {
    this.#state = "sent";
    const message = this.#message;
    if (message === undefined || this.#outcome === "refused") return this.retaining?.delivered();
    const subscribers = unreached(this.accepted.subscribers, this.callback.reached);
    let behindLog: readonly Session[] = NOBODY;
    try {
      behindLog = this.#sendLive(message, subscribers);
      if (this.owed.length === 0) return;
      const { order } = this.destinations.broadcast;
      if (this.#outcome !== undefined && order.hasQueued(message, this.#key)) this.#queue();
      else this.#await(message);
    } finally {
      this.retaining?.sent(message, this.#key, subscribers, () => {
        const readers = this.#outcome === "refused" ? NOBODY : this.#awaiting?.readers ?? NOBODY;
        return [...behindLog, ...readers.map(({ session }) => session)];
      });
    }
  }

  /** Returns the sessions that get the message only behind an older one. */
  #sendLive(message: Message, subscribers: readonly Session[]): readonly Session[] {
    const { order } = this.destinations.broadcast;
    const { reached } = this.callback;
    // An alert that `max_bytes` keeps out of the log still reaches all who are connected.
    const toAll = this.#outcome === "written" && this.#offset === 0 && isAlert(message.topic);
    if (toAll) this.#fromMemory = undefined;
    const live = toAll ? subscribers : unreached(this.audience.live, reached);
    const groups = this.#liveGroups(toAll);
    if (reached) live.forEach(({ link }) => link && reached.add(link));
    if (order.wouldOvertake(message, this.#key)) return this.#sendBehindLog(message, live, groups);
    this.#offer(message, live, groups);
    return NOBODY;
  }

  #liveGroups(toAll: boolean): readonly ShareGroup[] {
    const { accepted: { groups }, callback: { reached } } = this;
    if (groups.length === 0) return groups;
    const live = groups.filter((group) =>
      (toAll || !this.#keeping.includes(group)) && !reached?.has(group)
    );
    for (const group of live) reached?.add(group);
    return live;
  }

  #offer(message: Message, live: readonly Session[], groups: readonly ShareGroup[]): void {
    const { broadcast } = this.destinations;
    if (this.#hasWaited) broadcast.deliverBehindLog(message, live, this.bytes);
    else broadcast.deliver(message, live, this.bytes);
    for (const group of groups) group.offer(message, false);
  }

  /**
   * Those who may still get an older message of the topic from the log get this one after it. That
   * includes absent sessions, because one that returns by then would end on the older message.
   */
  #sendBehindLog(
    message: Message,
    live: readonly Session[],
    groups: readonly ShareGroup[],
  ): readonly Session[] {
    const { broadcast, broadcast: { order } } = this.destinations;
    const { now = [], later = [] } = Object.groupBy(
      live,
      (session) => logReaders.of(session)?.coming ? "later" : "now",
    );
    this.#offer(message, now, NOBODY);
    if (later.length === 0 && groups.length === 0) return later;
    const readers = later.map((session) => logReaders.of(session)!);
    for (const reader of readers) reader.coming++;
    order.whenQueued(order.queuing(message, this.#key), () => {
      for (const reader of readers) reader.coming--;
      broadcast.deliverBehindLog(message, later, this.bytes);
      this.#offer(message, NOBODY, groups);
    });
    if (groups.length === 0 && !later.some(({ link }) => link)) return later;
    if (message.qos === 0) order.hurry();
    else order.endSharing();
    return later;
  }

  /** Sends the message to the durable sessions that can take it now. The others wait for the log. */
  #await(message: Message): void {
    const { order } = this.destinations.broadcast;
    const readers = this.#sendAhead(message);
    let holdsUp = this.#keeping.some(({ connected }) => connected);
    for (const reader of readers) {
      reader.coming++;
      holdsUp ||= reader.session.link !== undefined;
    }
    this.#awaiting = { readers, place: order.queuing(message, this.#key) };
    if (this.#outcome !== undefined) this.#queueInOrder();
    else if (holdsUp) order.endSharing();
  }

  /** Returns the sessions that have not got the message. */
  #sendAhead(message: Message): readonly LogReader[] {
    const { recipients } = this.audience;
    // A later attempt leaves out only those that have got the message from memory.
    const mayGo = this.#outcome === undefined && this.#offset > 0 && !this.callback.reached;
    if (!mayGo || !recipients.some(({ session }) => session.link)) return recipients;
    const outgoing = new Outgoing(message, this.#offset, this.bytes);
    outgoing.atOnce = true;
    const left: LogReader[] = [];
    for (const reader of recipients) {
      const delivery = reader.session.link && AheadDelivery.begin(reader, outgoing);
      if (delivery === undefined) left.push(reader);
      else (this.#ahead ??= []).push(delivery);
    }
    this.owed = this.#keeping.length === 0 ? left : [...left, ...this.#keeping];
    return left;
  }

  #queueInOrder(): void {
    const { readers, place } = this.#awaiting!;
    this.destinations.broadcast.order.whenQueued(place, () => {
      for (const reader of readers) reader.coming--;
      this.#queue();
    });
  }

  /** The second step. */
  #queue(): void {
    const message = this.#message!;
    const ahead = this.#ahead;
    if (this.#offset > 0) {
      const recipients = ahead === undefined ? this.owed : [...ahead, ...this.owed];
      this.destinations.broadcastLog.recorded(this.#offset, message, recipients, this.bytes);
      for (const group of this.accepted.groups) {
        if (!this.#keeping.includes(group)) group.backlog.position.bypassed();
      }
    } else ahead?.forEach((delivery) => delivery.unstored());
    this.#fromMemory?.forEach((each) => each.offer(message, false));
  }
}

/** A new connection counts as unreached, because it may have read the older retained message. */
function unreached(
  sessions: readonly Session[],
  reached: WeakSet<object> | undefined,
): readonly Session[] {
  return reached ? sessions.filter(({ link }) => !(link && reached.has(link))) : sessions;
}
