import type { ResponseTopics } from "../crossing/response_topics.ts";
import type { AmqpMessage } from "../message.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "../queues/source.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import { notesOf } from "../wire/properties.ts";
import { integerField } from "../wire/table.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { admitsAmqpReceiver, NO_AMQP_MEMORY } from "../memory_use.ts";
import { ConsumerTimeout, type TimedChannel, type TimedDelivery } from "./consumer_timeout.ts";
import type { JobOrder } from "../../broker/channels/queue/held_jobs.ts";
import type { RotatingConsumer, RoundRobin } from "./round_robin.ts";
import type { Unflushed } from "./unflushed.ts";

/** For all channels of a connection together. It is far above the size of any real worker pool. */
const MOST_CONSUMERS = 10_000;

export interface DeliveryLink extends TimedChannel {
  /** All channels of the connection share this counter. */
  readonly consumers: { count: number };
  readonly roundRobin: RoundRobin;
  readonly user: string;
  readonly name: string;
  readonly congested: boolean;
  readonly unflushed: Unflushed;
  deliver(
    consumerTag: string,
    deliveryTag: number,
    redelivered: boolean,
    message: AmqpMessage,
  ): void;
  /** Acknowledges a delivery to a `no-ack` consumer once it has been written to the socket. */
  settleWhenWritten(item: QueueItem): void;
  holdsStored(): void;
  /** Tells the client that the broker has cancelled a consumer. */
  cancelled(consumerTag: string): void;
}

/**
 * The ways in which a delivery can end.
 *
 * - `ack`: the client acknowledged the message
 * - `retry`: the client sent a nack or reject with requeue
 * - `discard`: the client sent a nack or reject without requeue
 * - `return`: the message is requeued without a rejection, for example because the channel closed
 */
export type Settlement = "ack" | "retry" | "discard" | "return";

interface Unacked extends TimedDelivery {
  /** True if an uncommitted transaction has acknowledged or rejected the delivery. */
  promised: boolean;
  readonly item: QueueItem;
  /** Undefined for a basic.get. */
  readonly consumer: Consumer | undefined;
}

export class Consumer implements QueueConsumer, RotatingConsumer {
  servedAt = 0;
  unacked = 0;
  active = true;

  constructor(
    readonly tag: string,
    readonly source: ConsumerSource,
    readonly noAck: boolean,
    readonly exclusive: boolean,
    readonly priority: number,
    /** The consumer's own limit of unacknowledged deliveries; 0 means no limit. */
    readonly limit: number,
    private readonly deliveries: Deliveries,
  ) {}

  get user(): string {
    return this.deliveries.user;
  }

  get jobOrder(): JobOrder {
    return this.deliveries.roundRobin.jobOrder;
  }

  get hasCapacity(): boolean {
    const { deliveries, limit } = this;
    if (!this.active || deliveries.congested || deliveries.roundRobin.holdsBack(this.source)) {
      return false;
    }
    return this.noAck || (limit === 0 || this.unacked < limit) && deliveries.consumersHaveRoom;
  }

  get room(): number {
    if (!this.hasCapacity) return 0;
    if (this.noAck) return Infinity;
    return Math.min((this.limit || Infinity) - this.unacked, this.deliveries.room);
  }

  deliver(item: QueueItem): void {
    this.deliveries.deliver(this, item);
  }

  sourceGone(): void {
    this.deliveries.sourceGone(this);
  }
}

/** Tracks the consumers and the unacknowledged deliveries of one AMQP channel. */
export class Deliveries {
  /** Delivery tags start at 1 on each channel and are never reused. */
  #tag = 0;
  readonly #unacked = new TurnoverMap<number, Unacked>();
  /** The number of unacknowledged deliveries that went to consumers rather than to basic.get. */
  #consumed = 0;
  readonly #consumers = new Map<string, Consumer>();
  /** The prefetch limit from basic.qos that each new consumer gets; 0 means no limit. */
  #consumerLimit = 0;
  #sharedLimit = 0;
  #ended = false;
  readonly #timeout: ConsumerTimeout;

  constructor(
    private readonly link: DeliveryLink,
    private readonly maxUnacked: number,
    private readonly responseTopics: ResponseTopics,
  ) {
    this.#timeout = new ConsumerTimeout(link, this.#unacked);
  }

  get roundRobin(): RoundRobin {
    return this.link.roundRobin;
  }

  get consumers(): Iterable<Consumer> {
    return this.#consumers.values();
  }

  get consumerList(): Consumer[] {
    return [...this.#consumers.values()];
  }

  get unackedCount(): number {
    return this.#unacked.size;
  }

  get user(): string {
    return this.link.user;
  }

  get congested(): boolean {
    return this.link.congested;
  }

  get consumersHaveRoom(): boolean {
    return this.#unacked.size < this.maxUnacked &&
      (this.#sharedLimit === 0 || this.#consumed < this.#sharedLimit);
  }

  get room(): number {
    const shared = (this.#sharedLimit || Infinity) - this.#consumed;
    return Math.min(this.maxUnacked - this.#unacked.size, shared);
  }

  // ---------------------------------------------------------------------------------------- consumers

  get allSettled(): boolean {
    return this.#unacked.size === 0;
  }

  consumer(tag: string): Consumer | undefined {
    return this.#consumers.get(tag);
  }

  get consumeRefusal(): AmqpRefusal | undefined {
    if (!admitsAmqpReceiver("consumer", this.link.name)) return NO_AMQP_MEMORY;
    if (this.link.consumers.count < MOST_CONSUMERS) return undefined;
    return refuse(
      Reply.ResourceError,
      `this connection has ${MOST_CONSUMERS} consumers, and that is the most it can have`,
    );
  }

  /** The caller adds the consumer to its queue after writing consume-ok. */
  consume(
    tag: string,
    source: ConsumerSource,
    noAck: boolean,
    exclusive: boolean,
    priority: number,
  ): Consumer {
    const consumer = new Consumer(
      tag,
      source,
      noAck,
      exclusive,
      priority,
      this.#consumerLimit,
      this,
    );
    this.#consumers.set(tag, consumer);
    this.link.consumers.count++;
    return consumer;
  }

  /** The consumer's deliveries remain unacknowledged, and the client may still acknowledge them. */
  cancel(tag: string): void {
    const consumer = this.#consumers.get(tag);
    if (consumer === undefined) return;
    this.#gone(consumer);
    consumer.source.leave(consumer);
  }

  sourceGone(consumer: Consumer): void {
    if (!consumer.active) return;
    this.#gone(consumer);
    this.link.cancelled(consumer.tag);
  }

  #gone(consumer: Consumer): void {
    this.#consumers.delete(consumer.tag);
    this.link.consumers.count--;
    consumer.active = false;
  }

  /** As in RabbitMQ, a limit for each consumer lifts the channel's, but not the other way round. */
  qos(prefetchCount: number, global: boolean): void {
    if (!global) this.#consumerLimit = prefetchCount;
    const sharedLimit = global ? prefetchCount : 0;
    if (sharedLimit === this.#sharedLimit) return;
    this.#sharedLimit = sharedLimit;
    this.wakeAll();
  }

  wakeAll(): void {
    if (this.#consumers.size > 1) return this.link.roundRobin.wake(this.consumers);
    for (const { source } of this.consumers) source.wake();
  }

  // ----------------------------------------------------------------------------------------- delivery

  deliver(consumer: Consumer, item: QueueItem): void {
    const tag = ++this.#tag;
    this.link.roundRobin.served(consumer);
    if (!consumer.noAck) {
      this.#track(tag, item, consumer);
      consumer.unacked++;
      this.#consumed++;
    }
    this.responseTopics.delivered(this.link.user, item.message!, item.restored);
    this.link.deliver(consumer.tag, tag, item.redelivered, asDelivered(item));
    if (consumer.noAck) this.#settleUnasked(item);
  }

  #track(tag: number, item: QueueItem, consumer: Consumer | undefined): void {
    if (item.durable) this.link.holdsStored();
    const sentAt = this.#timeout.start(item.source);
    this.#unacked.set(tag, { item, consumer, promised: false, sentAt });
  }

  #settleUnasked(item: QueueItem): void {
    if (item.durable) this.link.settleWhenWritten(item);
    else item.source.acknowledged(item);
  }

  getRefusal(noAck: boolean): AmqpRefusal | undefined {
    if (noAck || this.#unacked.size < this.maxUnacked) return undefined;
    return refuse(
      Reply.PreconditionFailed,
      `${this.maxUnacked} deliveries of this channel are not acknowledged, as many as ` +
        "broker.amqp.max_unacked allows",
    );
  }

  /** Tracks a message that basic.get has fetched. `written` sends the reply. */
  got(item: QueueItem, noAck: boolean, written: (deliveryTag: number) => void): void {
    const tag = ++this.#tag;
    if (!noAck) this.#track(tag, item, undefined);
    this.responseTopics.delivered(this.link.user, item.message!, item.restored);
    written(tag);
    if (noAck) this.#settleUnasked(item);
  }

  // ----------------------------------------------------------------------------------------- settling

  /** Returns the tags that an ack or a nack covers. With `multiple`, tag 0 means all of them. */
  meant(tag: number, multiple: boolean): number[] | AmqpRefusal {
    if (!(multiple && tag === 0) && this.#unacked.get(tag)?.promised !== false) {
      return refuse(Reply.PreconditionFailed, `unknown delivery tag ${tag}`);
    }
    return multiple ? this.#upTo(tag || Infinity) : [tag];
  }

  #upTo(last: number): number[] {
    const tags: number[] = [];
    for (const [tag, { promised }] of this.#unacked) {
      if (tag > last) break;
      if (!promised) tags.push(tag);
    }
    return tags;
  }

  unsettled(): QueueItem[] {
    return this.#upTo(Infinity).map((tag) => this.item(tag));
  }

  item(tag: number): QueueItem {
    return this.#unacked.get(tag)!.item;
  }

  /** Marks deliveries that an uncommitted transaction has settled. A rollback clears the mark. */
  promise(tags: readonly number[], promised: boolean): void {
    for (const tag of tags) this.#unacked.get(tag)!.promised = promised;
    if (this.#ended) this.recover();
  }

  recover(): void {
    this.settle(this.#upTo(Infinity), "return");
  }

  #release(tag: number, { consumer }: Unacked): void {
    this.#unacked.delete(tag);
    if (consumer === undefined) return;
    this.#consumed--;
    consumer.unacked--;
    if (consumer.active) consumer.source.wake();
  }

  /** @param dropped true if a transaction's publishes were stored with its `drops` */
  settle(tags: readonly number[], verdict: Settlement, dropped = false): void {
    const wasFull = !this.consumersHaveRoom;
    let back: QueueItem[] | undefined;
    for (const tag of tags) {
      const unacked = this.#unacked.get(tag)!;
      const { item } = unacked;
      this.#release(tag, unacked);
      if (verdict === "ack") item.source.acknowledged(item);
      else if (verdict === "discard") item.source.discarded(item);
      else (back ??= []).push(item);
      const isGone = dropped && item.lease === undefined;
      const leaves = verdict === "discard" || verdict === "ack" && !isGone;
      if (leaves && item.durable) this.link.unflushed.add(item.source);
    }
    if (wasFull) this.wakeAll();
    if (back === undefined) return;
    for (const [source, items] of Map.groupBy(back, (item) => item.source)) {
      source.requeue(items, verdict === "retry");
    }
  }

  end(): void {
    const consumers = [...this.#consumers.values()];
    for (const consumer of consumers) this.#gone(consumer);
    this.#ended = true;
    this.#timeout.stop();
    this.recover();
    for (const consumer of consumers) consumer.source.leave(consumer);
  }
}

export function asDelivered({ source, message, restored, deliveryCount }: QueueItem): AmqpMessage {
  // The queue's settings cannot decide this, because a policy may have changed them since.
  if ((restored || source.hasBccMessages) && notesOf(message!).furtherKeys) {
    message = withHeader(message!, "BCC", undefined);
  }
  if (deliveryCount === undefined) return message!;
  return withHeader(message!, "x-delivery-count", integerField(deliveryCount));
}
