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

/**
 * A callback for each new record. It gets undefined if there are new records that it must read with
 * its own cursor.
 */
export type Watcher = (record: StoredRecord | undefined) => void;

export interface AppendPolicy {
  readonly start: "floor" | "tail";
  readonly retentionPeriodMs?: number;
  readonly retentionBytes?: number;
}

/**
 * A running `append` channel. It holds the stored log, a cache of the newest records, and the
 * channel's readers.
 */
export class AppendChannel {
  readonly kind = "append";
  /** The number of accepted publishes. Dead letters are not counted. */
  published = 0;
  /** The number of records that retention has deleted. */
  retentionRemoved = 0;
  /** The number of times that retention deleted records that a reader had not read. */
  positionsLost = 0;
  readonly tail = new Tail();
  /** The offset of the `GROUP_START` position, in a channel that has one. */
  readonly #groupStart: Offset | undefined;
  readonly #consumers = new Map<Session, AppendConsumer>();
  readonly #rounds: PositionRounds | undefined;
  readonly #watchers = new Map<Watcher, ((floor: Offset) => void) | undefined>();
  #watched: SubscriptionTree<Watcher, Watcher> | undefined;
  /** The floor (the lowest retained offset) that was last reported to the consumers. */
  #floor: Offset = 0;
  #end: Offset;
  /** The offset of the newest record that a subscriber or a watcher may need. */
  #wanted: Offset = -Infinity;
  /**
   * The most recently built delivery. It is reused for the next subscriber that has the same
   * options.
   */
  #last: { readonly delivery: Delivery; readonly labels: Labels } | undefined;

  /** `subscribers` returns the sessions that have a filter matching a topic. */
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

  /** The offset after the newest record that has been reported to the consumers. */
  get end(): Offset {
    return this.#end;
  }

  /**
   * Called when a record has been committed. Caught-up consumers whose filters match get it
   * directly from memory, and other consumers cause no work.
   *
   * Records are always delivered in the order of storage. If one is reported before an earlier one,
   * all consumers read both from the store, and the late report is ignored.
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
    // Clear a cache that holds no record for any reader. With many channels, such caches would take
    // most of the memory.
    else if (offset - this.#wanted >= TAIL_RECORDS) return this.tail.clear();
    const record = this.tail.push(offset, message);
    const bytes = recordSize(record.message);
    for (const session of subscribers) {
      this.#consumers.get(session)?.recorded(record, bytes);
    }
    this.#watched?.match(message.topic, (watcher) => watcher(record));
  }

  /**
   * Registers a reader that is not a session. `watcher` is called for a new record once for each of
   * `filters` that matches it.
   * @param trimmed is called with the new floor after retention has deleted records
   * @return a function that unregisters the reader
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

  /**
   * Returns the fan-out cost of delivering a record on `topic`, in the unit of
   * `PublishEntry.reach`.
   */
  reach(topic: string): number {
    if (this.#consumers.size < FEW_READERS) return 0;
    return SENT_AT_ONCE * this.subscribers(topic).length;
  }

  /**
   * Called after retention has deleted records. Makes caught-up readers store their positions, so
   * that none stays stored below the new floor.
   */
  trimmed(): void {
    const floor = this.store.floor();
    if (floor === this.#floor) return;
    this.#floor = floor;
    for (const consumer of this.#consumers.values()) consumer.trimmed(floor);
    for (const trimmed of this.#watchers.values()) trimmed?.(floor);
  }

  /**
   * Builds the delivery of `record`, or reuses the previous one if the subscriber's options are the
   * same.
   */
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
    // A delivery with an expiry is not reused, because the remaining interval keeps changing.
    this.#last = expires ? undefined : { delivery, labels };
    return delivery;
  }

  /**
   * Records that retention deleted the unread records of a reader from `position` up to `floor`.
   * `reader` is a session, or the name of another kind of reader.
   */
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
      // A reconnecting client learns of the loss from Session Present 0. A connected one cannot be
      // notified.
      reported: kind === "session",
      position,
      floor,
      at: clock.wall(),
    }, limits.maxTopicLength);
  }

  /** The offset at which a new reader without a stored position starts. */
  get start(): Offset {
    return this.policy.start === "tail" ? this.store.next() : this.store.floor();
  }

  /** The offset at which a new consumer group without a stored position starts. */
  get groupStart(): Offset {
    return Math.max(this.start, this.#groupStart ?? 0);
  }

  /** The number of readers that have a stored position. */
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
   * Returns the session's consumer of this channel, and creates it if there is none.
   * @param stored the session's stored position, if it has one
   * @param fromNow true to start at the end of the channel (Retain Handling 2)
   */
  join(session: Session, stored: Offset | undefined, fromNow: boolean): AppendConsumer {
    const known = this.#consumers.get(session);
    if (known !== undefined) return known;
    const start = fromNow ? this.store.next() : stored ?? this.start;
    const consumer = this.#add(session, start, { offset: stored ?? 0 });
    if (fromNow) consumer.touch();
    return consumer;
  }

  /**
   * Creates the consumer of a session that was restored from storage. The consumer is paused until
   * a subscription resumes it.
   */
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

  /**
   * Removes the session's consumer, after the session has ended or its position in this channel was
   * deleted.
   */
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

/**
 * Selects the `saguin-*` User Properties that a delivery carries: none, the usual ones, or those
 * and the channel name.
 */
type Labels = "none" | "plain" | "with channel";
