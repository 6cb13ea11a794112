import { Fifo } from "../../platform/collections/fifo.ts";
import { InOrder, type OrderPlace } from "../../platform/async/in_order.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { matches } from "../../topics/filter.ts";
import type { BorrowedMessage, Offset, StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { Provider } from "../../storage/contract.ts";

/** A client id, a topic, or the symbol of a connection without a client id. */
export type OrderKey = string | symbol;

/**
 * A new subscription waits until the earlier retained messages are written and delivered, before it
 * reads from storage.
 */
const WRITES = Symbol("writes");
/** Bounds the work of `pendingTopics` during a burst of retained publishes. */
const MOST_COMPARISONS = 4_096;

/**
 * Decides whether to send a stored retained message to a new subscription. Returns false if the
 * subscriber gets the message as a normal publish, because it was published after the SUBSCRIBE.
 * This keeps the message from arriving twice.
 */
export type WasRetained = (record: StoredRecord) => boolean;

/**
 * A session that has just subscribed, and waits until the retained messages published before its
 * SUBSCRIBE are stored.
 */
interface Newcomer {
  waiting: number;
  /**
   * The topics on which the session has received a retained publish as a normal message since it
   * subscribed, each with the latest one's number and the moment of its receipt. The stored retained
   * messages of these topics are not sent, because they would be duplicates.
   */
  readonly heard: Map<string, { readonly number: number; readonly at: number }>;
}

/**
 * Keeps ordinary MQTT messages in order, although some wait for storage writes and others do not.
 * It guarantees the following:
 *
 * 1. The publishes of one client keep their order (MQTT-4.6.0-5).
 * 2. The retained publishes of a topic are delivered in the order in which they were accepted. So
 *    the last value that a subscriber gets is the stored one.
 * 3. A new subscription gets earlier retained publishes as retained messages, and later ones as
 *   normal publishes. It never gets one both ways.
 * 4. A commit may wait for more publishes, but never delays a QoS 0 publish or a SUBSCRIBE. If one of
 *    those has to wait for an earlier write, that write is committed at once.
 * 5. Messages are passed to storage in delivery order. A retained QoS 2 publish may need two
 *   writes, one after the other, to different storage providers. Later messages wait, so that they
 *   do not overtake it.
 */
export class PublishOrder {
  readonly #order = new InOrder<OrderKey>();
  /** Orders the messages that have gone ahead, and have yet to reach the queues of durable sessions. */
  readonly #queuing = new InOrder<OrderKey>();
  readonly #newcomers = new Map<Session, Newcomer>();
  /** The newcomers that have received a retained publish while they wait. */
  readonly #hearers = new Map<Session, Newcomer>();
  /** For each topic, the number of retained publishes that a new subscription would wait for. */
  readonly #pending = new TurnoverMap<string, number>();
  /** Numbers the retained publishes and the moments of their receipt. */
  #sequence = 0;
  #end: Offset = 0;
  /** The keys of ended connections whose messages still waited, by the connections' origins. */
  readonly #leftKeys = new Map<string, symbol>();
  #barred = false;
  readonly #behindBar = new Fifo<() => void>();

  constructor(private readonly providers: readonly Provider[]) {}

  hurry(): void {
    for (const provider of this.providers) provider.hurry?.();
    this.endSharing();
  }

  endSharing(): void {
    for (const provider of this.providers) provider.endSharing?.();
  }

  /** While writes are paused by `bar()`, `submit` waits in a queue until `liftBar()` is called. */
  handOver(submit: () => void): void {
    if (this.isOpen) submit();
    else this.#behindBar.push(submit);
  }

  get isOpen(): boolean {
    return !this.#barred && this.#behindBar.length === 0;
  }

  isIdle(key: OrderKey): boolean {
    return this.#order.idle(key);
  }

  /** Returns the key for a connection without a client id, which follows an ended one of its origin. */
  takeKey(origin: string): symbol {
    const key = this.#leftKeys.get(origin) ?? Symbol();
    this.#leftKeys.delete(origin);
    return key;
  }

  leaveKey(origin: string, key: symbol): void {
    if (this.isIdle(key)) return;
    for (const [other, left] of this.#leftKeys) {
      if (!this.isIdle(left)) break;
      this.#leftKeys.delete(other);
    }
    this.#leftKeys.set(origin, key);
  }

  whenDue(place: OrderPlace<OrderKey>, delivery: { run(): void }): void {
    this.#order.whenDue(place, delivery);
  }

  /** Reserves a place for putting a message into the sessions' queues. Give it to `whenQueued`. */
  queuing({ topic }: BorrowedMessage, key: OrderKey): OrderPlace<OrderKey> {
    return this.#queuing.reserve(keysOf(key, topic));
  }

  /** Runs `run` once the earlier messages of the place's publisher and topic are in the queues. */
  whenQueued(place: OrderPlace<OrderKey>, run: () => void): void {
    this.#queuing.whenDue(place, { run });
  }

  /** True if all earlier messages of this publisher, and of this topic, are in the queues. */
  hasQueued({ topic }: BorrowedMessage, key: OrderKey): boolean {
    return this.#queuing.idle(key) && this.#queuing.idle(topic);
  }

  /** True if a message from memory must follow one of its topic that is not in the queues yet. */
  wouldOvertake({ topic, retain }: BorrowedMessage, key: OrderKey): boolean {
    return (retain || !this.#queuing.idle(key)) && !this.#queuing.idle(topic);
  }

  /**
   * Stops passing published messages to storage, so that they cannot overtake an earlier message.
   */
  bar(): void {
    this.#barred = true;
    this.hurry();
  }

  liftBar(): void {
    this.#barred = false;
    while (!this.#barred && this.#behindBar.length > 0) this.#behindBar.shift()!();
    this.hurry();
  }

  /**
   * Makes new subscriptions wait for a retained publish, so that they do not miss it. Returns a function
   * to call once it is delivered and written, with its offset, or with 0 if the write failed.
   */
  writing(topic: string): (offset: Offset) => void {
    const pending = this.#pending;
    pending.set(topic, (pending.get(topic) ?? 0) + 1);
    const place = this.#order.enter(WRITES);
    return (offset) =>
      place(() => {
        const left = pending.get(topic)! - 1;
        if (left === 0) pending.delete(topic);
        else pending.set(topic, left);
        this.#end = Math.max(this.#end, offset + 1);
      });
  }

  /**
   * Returns the matching topics whose stored values are about to change, or undefined if too many
   * topics are pending to tell.
   */
  pendingTopics(filters: readonly string[]): Set<string> | undefined {
    if (this.#pending.size * filters.length > MOST_COMPARISONS) return undefined;
    return new Set(
      this.#pending.keys().filter((topic) => filters.some((filter) => matches(filter, topic))),
    );
  }

  /** True if no retained message is waiting to be stored. */
  get retainedSettled(): boolean {
    return this.#order.idle(WRITES);
  }

  /**
   * Reserves a message's turn, which the caller must give to `whenDue`. Returns undefined if it may be
   * delivered at once.
   * @param stores true if something is written for the message
   */
  publish(
    { retain, topic }: BorrowedMessage,
    stores: boolean,
    key: OrderKey,
  ): OrderPlace<OrderKey> | undefined {
    if (retain) return this.#order.reserve(keysOf(key, topic));
    return stores || !this.#order.idle(key) ? this.#order.reserve([key]) : undefined;
  }

  get hasNewcomers(): boolean {
    return this.#newcomers.size > 0;
  }

  /** Call it at a retained publish's turn. Later ones get higher numbers. */
  numberRetained(): number {
    return ++this.#sequence;
  }

  /** Notes that the retained publish `number` on `topic` has reached the queues of these sessions. */
  heard(topic: string, number: number, sessions: readonly Session[]): void {
    const at = ++this.#sequence;
    for (const session of sessions) {
      const newcomer = this.#newcomers.get(session);
      if (newcomer === undefined) continue;
      newcomer.heard.set(topic, { number, at });
      this.#hearers.set(session, newcomer);
    }
  }

  /**
   * Returns the sessions that must get a retained publish, although they were not among its subscribers.
   *
   * The result covers this case:
   * 1. A session subscribes, and waits to read the stored retained messages.
   * 2. Meanwhile it receives a retained publish on `topic` as a normal message. To avoid a
   *   duplicate, the broker will not send it the stored message of `topic`.
   * 3. A newer retained publish on `topic` follows, but its subscribers do not include the
   *   session. Without the extra delivery, the session would never get this newest value.
   */
  leftWithOlder(topic: string, number: number): Session[] {
    const others: Session[] = [];
    for (const [session, { heard }] of this.#hearers) {
      if ((heard.get(topic)?.number ?? number) < number) others.push(session);
    }
    this.heard(topic, number, others);
    return others;
  }

  /**
   * Delays the sending of retained messages to a new subscription until every earlier retained
   * publish has been stored.
   * @param next the offset that the retained message store will assign next
   * @param waited recognizes the earlier values that wait for `qos0_commit_interval`
   * @param stored called when the wait ends, which may be at once
   */
  subscribe(
    session: Session,
    next: Offset,
    waited: WasRetained | undefined,
    stored: (wasRetained: WasRetained) => void,
  ): void {
    const newcomer = this.#newcomers.get(session) ?? { waiting: 0, heard: new Map() };
    this.#newcomers.set(session, newcomer);
    newcomer.waiting++;
    const since = this.#sequence;
    if (!this.retainedSettled) this.hurry();
    this.#order.enter(WRITES)(() => {
      if (--newcomer.waiting === 0) {
        this.#newcomers.delete(session);
        this.#hearers.delete(session);
      }
      const end = Math.max(next, this.#end);
      stored((record) =>
        (record.offset < end || waited?.(record) === true) &&
        (newcomer.heard.get(record.message.topic)?.at ?? 0) <= since
      );
    });
  }
}

/** A client id that equals a topic shares its key, which only orders more than is needed. */
function keysOf(key: OrderKey, topic: string): OrderKey[] {
  return key === topic ? [key] : [key, topic];
}
