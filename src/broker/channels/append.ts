import { type AppendStore, type Provider, sessionReader } from "../../storage/contract.ts";
import {
  type Message,
  NO_HEADERS,
  type Offset,
  recordSize,
  type StoredRecord,
} from "../../storage/record.ts";
import { GROUP_START } from "../../storage/readers.ts";
import type { Context } from "../context.ts";
import { channelExpiry, channelLabels } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import { FEW_READERS, SENT_AT_ONCE } from "../publishing/reach.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { AppendConsumer } from "./append_consumer.ts";
import { Tail, TAIL_RECORDS } from "../tail.ts";
import type { Passing } from "../losses.ts";
import type { Standing } from "./acknowledged.ts";
import { PositionRounds } from "./position_rounds.ts";

/** Hears of a new record; without one, of records that it has to look for with its cursor. */
export type Watcher = (record: StoredRecord | undefined) => void;

export interface AppendPolicy {
  readonly start: "floor" | "tail";
  readonly retentionPeriodMs?: number;
  readonly retentionBytes?: number;
}

/** An `append` channel at work: its log, the newest records in hand, and who reads it. */
export class AppendChannel {
  readonly kind = "append";
  /** Publishes accepted; dead letters are none. */
  published = 0;
  /** Records that retention removed. */
  retentionRemoved = 0;
  /** Times that retention passed a reader's position. */
  positionsLost = 0;
  readonly tail = new Tail();
  /** The offset of the `GROUP_START` position, in a channel that has one. */
  readonly #groupStart: Offset | undefined;
  readonly #consumers = new Map<Session, AppendConsumer>();
  readonly #rounds: PositionRounds | undefined;
  readonly #watchers = new Map<Watcher, ((floor: Offset) => void) | undefined>();
  #watched: SubscriptionTree<Watcher, Watcher> | undefined;
  /** The floor that consumers were last told of. */
  #floor: Offset = 0;
  #end: Offset;
  /** The newest record that a reader may want. */
  #wanted: Offset = -Infinity;
  /** What was delivered last: whoever is owed the same record alike shares it. */
  #last: { readonly delivery: Delivery; readonly labels: Labels } | undefined;

  /** `subscribers`: sessions with a filter that a topic matches. */
  constructor(
    readonly name: string,
    readonly store: AppendStore,
    readonly provider: Provider,
    readonly policy: AppendPolicy,
    private readonly context: Context,
    private readonly subscribers: (topic: string) => readonly Session[],
  ) {
    this.#end = store.next();
    this.#groupStart = Iterator.from(store.readers()).find(([name]) => name === GROUP_START)?.[1];
    if (policy.retentionPeriodMs === undefined && policy.retentionBytes === undefined) return;
    this.#rounds = new PositionRounds(this.#consumers, context.timers, policy.retentionPeriodMs);
  }

  /** The offset after the newest record that consumers were told of. */
  get end(): Offset {
    return this.#end;
  }

  /**
   * A committed record: caught-up consumers whose filters it matches get it from hand; it is nothing
   * to the others, however many they are. One that is told before a record stored earlier sends everybody to
   * the store for both, and when the other is told it is known already: the order of delivery is that of
   * storage, whatever the order of telling.
   */
  recorded(offset: Offset, message: Message): void {
    if (offset < this.#end) return;
    if (offset > this.#end) {
      for (const consumer of this.#consumers.values()) consumer.sendBack();
      this.#end = offset + 1;
      for (const watcher of this.#watchers.keys()) watcher(undefined);
      return;
    }
    this.#end = offset + 1;
    if (this.#consumers.size === 0 && this.#watchers.size === 0) return;
    this.#rounds?.recorded();
    const subscribers = this.subscribers(message.topic);
    if (subscribers.length > 0 || this.#watchers.size > 0) this.#wanted = offset;
    // Tails that hold nothing of anybody's are most of the memory of a broker with many channels.
    else if (offset - this.#wanted >= TAIL_RECORDS) return this.tail.clear();
    const record = this.tail.push(offset, message);
    const bytes = recordSize(record.message);
    for (const session of subscribers) {
      this.#consumers.get(session)?.recorded(record, bytes);
    }
    this.#watched?.match(message.topic, (watcher) => watcher(record));
  }

  /**
   * Wakes a reader that is no session, once for each of its filters that a new record matches.
   * @param trimmed hears of each new floor
   * @return what ends it
   */
  watch(
    filters: readonly string[],
    watcher: Watcher,
    trimmed?: (floor: Offset) => void,
  ): () => void {
    const watched = this.#watched ??= new SubscriptionTree();
    for (const filter of filters) watched.add(filter, watcher, watcher);
    this.#watchers.set(watcher, trimmed);
    return () => {
      for (const filter of filters) watched.remove(filter, watcher);
      this.#watchers.delete(watcher);
      this.#readerLeft();
    };
  }

  /** Sends a QoS 0 publish that a full disk refused to the connected subscribers, without an offset. */
  passOn(message: Message): void {
    if (this.#consumers.size === 0) return;
    for (const session of this.subscribers(message.topic)) {
      this.#consumers.get(session)?.passOn(message);
    }
  }

  /** What a record of `topic` costs when it is reported (`PublishEntry.reach`). */
  reach(topic: string): number {
    if (this.#consumers.size < FEW_READERS) return 0;
    return SENT_AT_ONCE * this.subscribers(topic).length;
  }

  /** Retention removed records: no position of a reader that follows may be stored below the floor. */
  trimmed(): void {
    const floor = this.store.floor();
    if (floor === this.#floor) return;
    this.#floor = floor;
    for (const consumer of this.#consumers.values()) consumer.trimmed(floor);
    for (const trimmed of this.#watchers.values()) trimmed?.(floor);
  }

  /** The delivery of `record`; made once for all who are owed it alike in a row. */
  delivery(record: StoredRecord, grant: SubscriptionGrant, qos: 0 | 1 | 2, level: 4 | 5): Delivery {
    const { message } = record;
    const labels = level === 4 ? "none" : grant.several ? "with channel" : "plain";
    const retain = grant.retainAsPublished && message.retain;
    const last = this.#last;
    if (last !== undefined && last.labels === labels) {
      const { delivery } = last;
      const alike = delivery.message === message && delivery.qos === qos &&
        delivery.retain === retain && delivery.identifiers === grant.identifiers;
      if (alike) return delivery;
    }
    const expires = level === 5 && message.properties.messageExpiry !== undefined;
    const delivery: Delivery = {
      message,
      qos,
      retain,
      identifiers: grant.identifiers,
      labels: labels === "none"
        ? NO_HEADERS
        : channelLabels(record, grant.several ? this.name : undefined, undefined),
      expiry: expires ? channelExpiry(message, this.context.clock) : undefined,
    };
    // What is left of an expiry is another at every look.
    this.#last = expires ? undefined : { delivery, labels };
    return delivery;
  }

  /** Retention passed the position of a session that reads here, or of a reader by its name. */
  passed(
    reader: Session | string,
    kind: Passing["kind"],
    position: Offset,
    floor: Offset,
  ): void {
    const { counters, clock, limits } = this.context;
    this.positionsLost++;
    counters.positionLosses.add({
      reader: typeof reader === "string" ? reader : sessionReader(reader.clientId),
      channel: this.name,
      kind,
      // A session that comes back is told by Session Present; a connected one cannot be.
      reported: kind === "session",
      position,
      floor,
      at: clock.wall(),
    }, limits.maxTopicLength);
  }

  /** Where a reader without a position begins now. */
  get start(): Offset {
    return this.policy.start === "tail" ? this.store.next() : this.store.floor();
  }

  /** Where a group without a position begins now. */
  get groupStart(): Offset {
    return Math.max(this.start, this.#groupStart ?? 0);
  }

  /** How many readers have a stored position. */
  get readerCount(): number {
    return this.store.positionCount() - (this.#groupStart === undefined ? 0 : 1);
  }

  consumer(session: Session): AppendConsumer | undefined {
    return this.#consumers.get(session);
  }

  get consumers(): ReadonlyMap<Session, AppendConsumer> {
    return this.#consumers;
  }

  /**
   * The session begins to read here, or goes on if it did. `fromNow`: Retain Handling 2.
   * `stored` is the position found for it, if any.
   */
  join(session: Session, stored: Offset | undefined, fromNow: boolean): AppendConsumer {
    const known = this.#consumers.get(session);
    if (known !== undefined) return known;
    const start = fromNow ? this.store.next() : stored ?? this.start;
    const consumer = this.#add(session, start, { offset: stored ?? 0 });
    if (fromNow) consumer.touch();
    return consumer;
  }

  /** Makes the consumer of a session that came back from the store. It waits for a filter. */
  restore(session: Session, stored: Standing): AppendConsumer {
    const consumer = this.#add(session, stored.offset, stored);
    consumer.restore();
    return consumer;
  }

  #add(session: Session, start: Offset, stored: Standing): AppendConsumer {
    const consumer = new AppendConsumer(this, session, start, stored, this.context);
    this.#consumers.set(session, consumer);
    session.outbox.addSource(consumer);
    return consumer;
  }

  /** The session ended, or its last filter here went and it holds no position. */
  leave(session: Session): void {
    const consumer = this.#consumers.get(session);
    if (consumer === undefined) return;
    consumer.close();
    session.outbox.removeSource(consumer);
    this.#consumers.delete(session);
    this.#readerLeft();
  }

  #readerLeft(): void {
    if (this.#consumers.size > 0 || this.#watchers.size > 0) return;
    this.tail.clear();
    this.#last = undefined;
  }
}

/** Which labels of the broker's own a delivery carries. */
type Labels = "none" | "plain" | "with channel";
