import type { ResponseTopics } from "../crossing/response_topics.ts";
import type { AmqpMessage } from "../message.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "../queues/source.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import { notesOf } from "../wire/properties.ts";
import { integerField } from "../wire/table.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";
import { admitsAmqpReceiver, NO_AMQP_MEMORY } from "../memory_use.ts";
import { ConsumerTimeout, type TimedChannel, type TimedDelivery } from "./consumer_timeout.ts";
import type { JobOrder } from "../../broker/channels/held_jobs.ts";
import type { QueueTurns, RotatingConsumer } from "./turns.ts";

/**
 * The maximum number of consumers on all channels of one connection. It is far above the size of
 * any real worker pool.
 */
export const MOST_CONSUMERS = 10_000;

/** The parts of an AMQP channel that are needed to deliver messages to its consumers. */
export interface DeliveryLink extends TimedChannel {
  /**
   * The number of consumers on the whole connection. All channels of the connection share and
   * update this counter.
   */
  readonly consumers: { count: number };
  readonly turns: QueueTurns;
  /** The authenticated user name. It is empty for an anonymous client. */
  readonly user: string;
  /** The name of the connection, as operators see it. */
  readonly name: string;
  /** True if the socket's output buffer is full or if deliveries have stopped. */
  readonly congested: boolean;
  deliver(
    consumerTag: string,
    deliveryTag: number,
    redelivered: boolean,
    message: AmqpMessage,
  ): void;
  /**
   * Treats a delivery to a `no-ack` consumer as acknowledged once the message has been written to
   * the socket.
   */
  settleWhenWritten(item: QueueItem): void;
  /**
   * Notifies the client that the broker has cancelled a consumer, for example because its queue was
   * deleted.
   */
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
  /** The consumer that received the message. It is undefined for a basic.get. */
  readonly consumer: Consumer | undefined;
}

/** One consumer of an AMQP channel. */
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
    return this.deliveries.turns.jobOrder;
  }

  get hasCapacity(): boolean {
    const { deliveries, limit } = this;
    if (!this.active || deliveries.congested || deliveries.turns.holdsBack(this.source)) {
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
  /** The last delivery tag. Tags start at 1 on each channel and are never reused. */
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

  get turns(): QueueTurns {
    return this.link.turns;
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

  /** Whether the client has acknowledged or rejected every delivery. */
  get allSettled(): boolean {
    return this.#unacked.size === 0;
  }

  consumer(tag: string): Consumer | undefined {
    return this.#consumers.get(tag);
  }

  /**
   * The error to return for basic.consume if the connection already has the maximum number of
   * consumers, or if memory is short. It is undefined if another consumer is allowed.
   */
  get consumeRefusal(): AmqpRefusal | undefined {
    if (!admitsAmqpReceiver("consumer", this.link.name)) return NO_AMQP_MEMORY;
    if (this.link.consumers.count < MOST_CONSUMERS) return undefined;
    return refuse(
      Reply.ResourceError,
      `this connection has ${MOST_CONSUMERS} consumers, and that is the most it can have`,
    );
  }

  /** Creates a consumer. The caller adds it to its queue after writing consume-ok. */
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

  /**
   * Cancels a consumer. Its deliveries remain unacknowledged, and the client may still acknowledge
   * them.
   */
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

  qos(prefetchCount: number, global: boolean): void {
    if (!global) {
      this.#consumerLimit = prefetchCount;
      return;
    }
    this.#sharedLimit = prefetchCount;
    this.wakeAll();
  }

  /** Resumes delivery to all consumers, because they may have capacity again. */
  wakeAll(): void {
    if (this.#consumers.size > 1) return this.link.turns.wake(this.consumers);
    for (const { source } of this.consumers) source.wake();
  }

  // ----------------------------------------------------------------------------------------- delivery

  deliver(consumer: Consumer, item: QueueItem): void {
    const tag = ++this.#tag;
    this.link.turns.served(consumer);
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
    const sentAt = this.#timeout.start(item.source);
    this.#unacked.set(tag, { item, consumer, promised: false, sentAt });
  }

  #settleUnasked(item: QueueItem): void {
    if (item.durable) this.link.settleWhenWritten(item);
    else item.source.acknowledged(item);
  }

  /**
   * Checks whether the channel may take another message with basic.get. Returns a refusal if the
   * message needs an ack and the channel has reached `broker.amqp.max_unacked`.
   */
  getRefusal(noAck: boolean): AmqpRefusal | undefined {
    if (noAck || this.#unacked.size < this.maxUnacked) return undefined;
    return refuse(
      Reply.PreconditionFailed,
      `${this.maxUnacked} deliveries of this channel are not acknowledged, as many as ` +
        "broker.amqp.max_unacked allows",
    );
  }

  /**
   * Assigns a delivery tag to a message fetched by basic.get, and tracks the delivery. The callback
   * `written` receives the tag and sends the reply.
   */
  got(item: QueueItem, noAck: boolean, written: (deliveryTag: number) => void): void {
    const tag = ++this.#tag;
    if (!noAck) this.#track(tag, item, undefined);
    this.responseTopics.delivered(this.link.user, item.message!, item.restored);
    written(tag);
    if (noAck) this.#settleUnasked(item);
  }

  // ----------------------------------------------------------------------------------------- settling

  /**
   * Returns the delivery tags that an ack or a nack covers, or a refusal if `tag` is unknown. With
   * `multiple`, it covers every unacknowledged delivery up to `tag`, and tag 0 means all of them.
   */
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

  /** Lists the messages that the client has neither acknowledged nor rejected. */
  unsettled(): QueueItem[] {
    return this.#upTo(Infinity).map((tag) => this.item(tag));
  }

  item(tag: number): QueueItem {
    return this.#unacked.get(tag)!.item;
  }

  /**
   * Sets or clears a mark on deliveries that an uncommitted transaction has acknowledged or
   * rejected.
   * @param promised true to set the mark, and false to clear it, as in a rollback
   */
  promise(tags: readonly number[], promised: boolean): void {
    for (const tag of tags) this.#unacked.get(tag)!.promised = promised;
    if (this.#ended) this.recover();
  }

  /** Requeues all unacknowledged deliveries. */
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

  settle(tags: readonly number[], verdict: Settlement): void {
    const wasFull = !this.consumersHaveRoom;
    let back: QueueItem[] | undefined;
    for (const tag of tags) {
      const unacked = this.#unacked.get(tag)!;
      const { item } = unacked;
      this.#release(tag, unacked);
      if (verdict === "ack") item.source.acknowledged(item);
      else if (verdict === "discard") item.source.discarded(item);
      else (back ??= []).push(item);
    }
    if (wasFull) this.wakeAll();
    if (back === undefined) return;
    for (const [source, items] of Map.groupBy(back, (item) => item.source)) {
      source.requeue(items, verdict === "retry");
    }
  }

  /**
   * Cancels the consumers and requeues the unacknowledged deliveries. Called whenever the channel
   * closes.
   */
  end(): void {
    const consumers = [...this.#consumers.values()];
    for (const consumer of consumers) this.#gone(consumer);
    this.#ended = true;
    this.#timeout.stop();
    this.recover();
    for (const consumer of consumers) consumer.source.leave(consumer);
  }
}

/**
 * Returns the message as a consumer receives it. The `BCC` header is removed, and
 * `x-delivery-count` is added if the queue counts deliveries.
 */
export function asDelivered({ source, message, restored, deliveryCount }: QueueItem): AmqpMessage {
  // The queue's settings cannot decide this, because a policy may have changed them in the meantime.
  if ((restored || source.tookBlindKeys) && notesOf(message!).furtherKeys) {
    message = withHeader(message!, "BCC", undefined);
  }
  if (deliveryCount === undefined) return message!;
  return withHeader(message!, "x-delivery-count", integerField(deliveryCount));
}
