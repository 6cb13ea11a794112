import type { BorrowedMessage, Message, Offset, QoS } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import { shedAtOnce, shedForRoom } from "../session/shed.ts";
import { ENTRY_BYTES } from "../session/window.ts";
import { SessionSlot } from "../session/slot.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import { memory } from "../../platform/memory/account.ts";
import { ExpiringFifo } from "../../platform/collections/expiring_fifo.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import { type Borrower, Loan } from "../room/loan.ts";
import { type LogReader, logReaders, memoryFallbacks } from "./log_reader.ts";
import { expiresAt } from "../session/delivery.ts";
import { Outgoing } from "../session/outgoing.ts";
import {
  admit,
  arrivesAtOnce,
  askRight,
  hasRoom,
  type MessageSource,
  qosOf,
  send,
} from "../session/sending.ts";

/** The `filterVersion` of a message that was queued before a back end had decided its topic. */
const UNCHECKED = -1;

/** It is no `Outgoing`, which takes twice the memory. */
interface QueuedDelivery extends Pick<Outgoing, "message" | "bytes" | "atOnce" | "followsLog"> {
  readonly grant: SubscriptionGrant;
  readonly qos: QoS;
  /** The version of the subscriptions and rights that were checked when it was queued. */
  readonly filterVersion: number;
  /** The session's stored messages below this offset are older than this one. */
  readonly logEnd: Offset;
  /** The number of deliveries that were added to the queue before this one. */
  readonly place: number;
}

/** The memory of a `QueuedDelivery`, without its message. */
const QUEUED_BYTES = 116;

/**
 * A point in the sequence of messages for one session. It has two parts, because the session has
 * two queues: one in memory, and one of stored messages.
 */
export interface QueuePoint {
  /** The number of deliveries that were added to the queue before this point. */
  readonly queued: number;
  readonly logEnd: Offset;
}

/** An offline session usually has none. */
export const liveQueues = new SessionSlot<LiveQueue>();

export function openLiveQueue(session: Session, context: Context): LiveQueue {
  if (liveQueues.of(session) === undefined) {
    const queue = new LiveQueue(session, context);
    liveQueues.set(session, queue);
    memoryFallbacks.set(session, queue);
  }
  return liveQueues.of(session)!;
}

function lose(reader: LogReader | undefined): void {
  reader?.lost();
  reader?.reportLoss();
}

/**
 * A session's in-memory queue of outgoing messages. It holds the QoS 0 messages. For a
 * non-persistent session, it holds the QoS 1 and 2 messages too.
 *
 * A persistent session keeps its QoS 1 and 2 messages in a second queue, in storage. So two
 * messages of one topic can be in different queues. If the newer one has the RETAIN flag, it must
 * still arrive last. Two rules ensure this:
 * - A message in storage is sent only after all older messages in memory.
 * - A message in memory with the RETAIN flag is sent only after all older messages in storage. So is
 *   one that was published while an older one of its topic or publisher was being stored.
 */
class LiveQueue implements DeliverySource, MessageSource, Borrower {
  readonly #waiting = new ExpiringFifo<QueuedDelivery>();
  /** The total number of deliveries that have been added to the queue so far. */
  #added = 0;
  #bytes = 0;
  /**
   * The position at which this queue is paused while the retained messages for a SUBSCRIBE are
   * sent. Deliveries after this position wait. Undefined if the queue is not paused.
   */
  #held: QueuePoint | undefined;
  #loan: Loan | undefined;

  /** True from a message that the log had no room for until the connection ends. */
  #standsInForLog = false;

  constructor(private readonly session: Session, readonly context: Context) {
    session.outbox.addSource(this);
  }

  get kind(): "broadcast" {
    return "broadcast";
  }

  upcoming(): Iterable<Message> {
    return this.#waiting.values().map(({ message }) => message);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get length(): number {
    return this.#waiting.length;
  }

  get excess(): number {
    return this.session.outbox.excess;
  }

  get end(): QueuePoint {
    return { queued: this.#added, logEnd: this.#logEnd };
  }

  /** All deliveries before this place have left the queue. */
  get #taken(): number {
    return this.#waiting.peek()?.place ?? this.#added;
  }

  get #logEnd(): Offset {
    return logReaders.of(this.session)?.end ?? 0;
  }

  hasSent({ queued, logEnd }: QueuePoint): boolean {
    return this.#taken >= queued && this.#logHasSent(logEnd);
  }

  #logHasSent(end: Offset): boolean {
    return logReaders.of(this.session)?.hasSent(end) ?? true;
  }

  /**
   * Messages queued before `point` are still sent. Later messages wait, both those in memory and
   * those in storage. Pass undefined to end the pause.
   */
  holdAt(point: QueuePoint | undefined): void {
    if (point === this.#held) return;
    this.#held = point;
    this.#moved();
  }

  /**
   * A stored message, retained or not, must not overtake an older message in this in-memory queue.
   * It must also wait if delivery is paused before it.
   *
   * Call this method when the head of this queue changes, and when delivery is paused or resumed.
   */
  #moved(): void {
    const end = Math.min(this.#held?.logEnd ?? Infinity, this.#waiting.peek()?.logEnd ?? Infinity);
    logReaders.of(this.session)?.holdFrom(end);
    this.session.outbox.roomMade();
  }

  /** Returns true if the order allows the message at the head of the queue to go. */
  #isDue(
    { message, followsLog }: Pick<Outgoing<BorrowedMessage>, "message" | "followsLog">,
    logEnd: Offset,
  ): boolean {
    if (this.#held !== undefined && this.#taken >= this.#held.queued) return false;
    const waits = followsLog || message.retain || message.qos > 0 && this.#standsInForLog;
    return !waits || this.#logHasSent(logEnd);
  }

  /** Takes a message that the broadcast log has no room for. */
  standIn(message: Message): void {
    const grant = this.session.grant(message);
    if (grant === undefined) return;
    if (this.session.link === undefined) return lose(logReaders.of(this.session));
    this.#standsInForLog = true;
    const outgoing = new Outgoing(message);
    outgoing.atOnce = true;
    this.offer(outgoing, grant);
  }

  offer(outgoing: Outgoing<BorrowedMessage>, grant: SubscriptionGrant): void {
    if (this.session.link === undefined) return;
    if (this.length === 0 && this.#isDue(outgoing, Infinity)) {
      const verdict = admit(this, this.session, outgoing, grant);
      if (verdict === "send") send(this, this.session, outgoing, grant);
      if (verdict !== "full" && verdict !== "undecided") return;
    }
    this.#queue(outgoing.owned(), grant);
  }

  #queue(outgoing: Outgoing, grant: SubscriptionGrant): void {
    const { session, context } = this;
    const { message, bytes, followsLog } = outgoing;
    const right = askRight(this, session, message.topic, this.length > 0);
    if (right === "denied" || right === "skip") return;
    const qos = qosOf(this, message, grant);
    const loan = this.#loan ??= new Loan(context.bursts, this, session.outbox, ENTRY_BYTES);
    const charged = bytes + ENTRY_BYTES;
    this.#dropExpired();
    const outbound = session.link!.buffered + this.#bytes + charged;
    if (qos === 0 && outbound > session.outbox.queueBytes / 2 && !loan.granted) {
      return shedAtOnce(session, message.topic, context);
    }
    const filterVersion = right === "undecided" ? UNCHECKED : session.filterVersion;
    const atOnce = arrivesAtOnce(session, message, qos, this.length);
    memory.grew(QUEUED_BYTES);
    const logEnd = this.#logEnd;
    this.#waiting.push(
      {
        message,
        bytes,
        atOnce,
        followsLog,
        grant,
        qos,
        filterVersion,
        logEnd,
        place: this.#added++,
      },
      expiresAt(message, context.clock, atOnce),
    );
    this.#charge(charged);
    if (this.length === 1) this.#moved();
    if (this.excess > 0) loan.added(message, bytes);
    session.outbox.wait(this);
  }

  measure(): number {
    return QUEUED_BYTES * this.length + (this.#loan?.memoryBytes ?? 0);
  }

  get oldestIsExpendable(): boolean {
    return this.#waiting.peek()?.qos === 0;
  }

  raiseLimit(bytes: number): void {
    this.session.outbox.borrowedBytes += bytes;
  }

  /** Returns false if no message has expired. */
  #dropExpired(): boolean {
    if (!this.#waiting.mayExpire) return false;
    const { length, context: { clock, counters } } = this;
    const now = clock.monotonic();
    for (let expired; (expired = this.#waiting.takeExpired(now)) !== undefined;) {
      counters.deliveriesExpired++;
      this.#left(expired);
    }
    return this.length < length;
  }

  dropOldest(cause: SubscriberLossCause): void {
    if (this.#dropExpired()) return;
    const { qos, message } = this.#take();
    if (qos === 0) return shedAtOnce(this.session, message.topic, this.context);
    shedForRoom(this.session, this.context, cause);
    this.context.subscriberLosses.ofSession(this.session, cause);
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.session.outbox.charge(bytes);
  }

  #take(): QueuedDelivery {
    const waiting = this.#waiting.shift()!;
    this.#left(waiting);
    return waiting;
  }

  #left({ bytes }: QueuedDelivery): void {
    this.#charge(-(bytes + ENTRY_BYTES));
    this.#loan!.taken();
    this.#moved();
  }

  pump(): void {
    const { session } = this;
    for (let sent = 0; sent < QUANTUM && this.length > 0; sent++) {
      const queued = this.#waiting.peek()!;
      const { message, qos, bytes, logEnd } = queued;
      if (!this.#isDue(queued, logEnd) || !hasRoom(this, session, qos, bytes)) {
        return session.outbox.park(this);
      }
      const outgoing = new Outgoing(message, 0, bytes);
      outgoing.atOnce = queued.atOnce;
      outgoing.permitted = queued.filterVersion === session.filterVersion;
      const grant = outgoing.permitted ? queued.grant : this.#grantNow(queued);
      const verdict = grant === undefined ? "skip" : admit(this, session, outgoing, grant);
      if (verdict === "undecided" || verdict === "full") return session.outbox.park(this);
      this.#take();
      if (verdict === "send") send(this, session, outgoing, grant!);
    }
    if (this.length > 0) session.outbox.wait(this);
  }

  /** Returns the grant of a message whose subscriptions may have changed. Its QoS never rises. */
  #grantNow({ message, qos }: QueuedDelivery): SubscriptionGrant | undefined {
    const grant = this.session.grant(message);
    return grant !== undefined && grant.qos > qos ? { ...grant, qos } : grant;
  }

  /** Called when the connection ends. */
  clear(): void {
    const owedBy = this.#standsInForLog && this.session.durable
      ? logReaders.of(this.session)
      : undefined;
    while (this.length > 0) if (this.#take().qos > 0) lose(owedBy);
    this.#standsInForLog = false;
    this.#loan = undefined;
  }

  /** Frees an empty queue, unless it is paused for the sending of retained messages. */
  free(): void {
    if (this.#held !== undefined || this.length > 0) return;
    this.session.outbox.removeSource(this);
    liveQueues.set(this.session, undefined);
    memoryFallbacks.set(this.session, undefined);
  }
}
