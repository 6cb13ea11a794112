import type { ResponseTopics } from "../crossing/response_topics.ts";
import type { AmqpMessage } from "../message.ts";
import { keepsBlindKeys } from "../publishing/death.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "../queues/source.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import { notesOf } from "../wire/properties.ts";
import { integerField } from "../wire/table.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** Consumers of one connection, all of its channels together: more than any pool of workers has. */
export const MOST_CONSUMERS = 10_000;

/** What the channel does for its deliveries. */
export interface DeliveryLink {
  /** How many consumers its connection has; kept by the deliveries of its channels. */
  readonly consumers: { count: number };
  /** The login; empty for none. */
  readonly user: string;
  /** The socket has more to take than it should, or nothing is delivered any more. */
  readonly congested: boolean;
  deliver(
    consumerTag: string,
    deliveryTag: number,
    redelivered: boolean,
    message: AmqpMessage,
  ): void;
  /** A delivery that needs no acknowledgement: settled once it is written. */
  settleWhenWritten(item: QueueItem): void;
  /** A source of a consumer is gone. */
  cancelled(consumerTag: string): void;
}

/** ack; nack or reject with requeue, and without; going back without a word of the client. */
export type Settlement = "ack" | "retry" | "discard" | "return";

interface Unacked {
  /** A transaction has a verdict on it that is not committed. */
  promised: boolean;
  readonly item: QueueItem;
  /** Undefined for a basic.get. */
  readonly consumer: Consumer | undefined;
}

/** A consumer on its channel. */
export class Consumer implements QueueConsumer {
  unacked = 0;
  active = true;

  constructor(
    readonly tag: string,
    readonly source: ConsumerSource,
    readonly noAck: boolean,
    readonly exclusive: boolean,
    readonly priority: number,
    /** Most unacknowledged deliveries of its own; 0 for no limit. */
    readonly limit: number,
    private readonly deliveries: Deliveries,
  ) {}

  get user(): string {
    return this.deliveries.user;
  }

  get hasCapacity(): boolean {
    const { deliveries, limit } = this;
    if (deliveries.congested) return false;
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

/** Everything one channel was given and has not settled, and its consumers. */
export class Deliveries {
  /** Delivery tags: per channel, from 1, never reused. */
  #tag = 0;
  readonly #unacked = new TurnoverMap<number, Unacked>();
  /** Of those, how many went to consumers. */
  #consumed = 0;
  readonly #consumers = new Map<string, Consumer>();
  /** basic.qos: of consumers made from now on, and of all consumers together. */
  #consumerLimit = 0;
  #sharedLimit = 0;
  #ended = false;

  constructor(
    private readonly link: DeliveryLink,
    private readonly maxUnacked: number,
    private readonly responseTopics: ResponseTopics,
  ) {}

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

  consumer(tag: string): Consumer | undefined {
    return this.#consumers.get(tag);
  }

  /** Why there cannot be one more consumer. */
  get consumeRefusal(): AmqpRefusal | undefined {
    if (this.link.consumers.count < MOST_CONSUMERS) return undefined;
    return refuse(
      Reply.ResourceError,
      `this connection has ${MOST_CONSUMERS} consumers, and that is the most it can have`,
    );
  }

  /** The caller joins it to its source once consume-ok is written. */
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

  /** The consumer's deliveries stay unsettled, and may still be acknowledged. */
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

  /** Every consumer may have capacity now. */
  wakeAll(): void {
    for (const { source } of this.#consumers.values()) source.wake();
  }

  // ----------------------------------------------------------------------------------------- delivery

  deliver(consumer: Consumer, item: QueueItem): void {
    const tag = ++this.#tag;
    if (!consumer.noAck) {
      this.#unacked.set(tag, { item, consumer, promised: false });
      consumer.unacked++;
      this.#consumed++;
    }
    this.responseTopics.delivered(this.link.user, item.message!, item.restored);
    this.link.deliver(consumer.tag, tag, item.redelivered, asDelivered(item));
    if (consumer.noAck) this.#settleUnasked(item);
  }

  #settleUnasked(item: QueueItem): void {
    if (item.durable) this.link.settleWhenWritten(item);
    else item.source.acknowledged(item);
  }

  /** Why a basic.get may not be answered. */
  getRefusal(noAck: boolean): AmqpRefusal | undefined {
    if (noAck || this.#unacked.size < this.maxUnacked) return undefined;
    return refuse(
      Reply.PreconditionFailed,
      `${this.maxUnacked} deliveries of this channel are not acknowledged, as many as ` +
        "broker.amqp.max_unacked allows",
    );
  }

  /** The tag of a message for a basic.get; `written` writes it. */
  got(item: QueueItem, noAck: boolean, written: (deliveryTag: number) => void): void {
    const tag = ++this.#tag;
    if (!noAck) this.#unacked.set(tag, { item, consumer: undefined, promised: false });
    this.responseTopics.delivered(this.link.user, item.message!, item.restored);
    written(tag);
    if (noAck) this.#settleUnasked(item);
  }

  // ----------------------------------------------------------------------------------------- settling

  /** The deliveries that an ack or a nack means: one, all up to one, or with 0 all of them. */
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

  item(tag: number): QueueItem {
    return this.#unacked.get(tag)!.item;
  }

  /** Sets deliveries aside for a commit, or takes that back. */
  promise(tags: readonly number[], promised: boolean): void {
    for (const tag of tags) this.#unacked.get(tag)!.promised = promised;
    if (this.#ended) this.recover();
  }

  /** Everything unacknowledged goes back. */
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

  /** The channel ends, in whatever way: consumers leave, what is out goes back. */
  end(): void {
    const consumers = [...this.#consumers.values()];
    for (const consumer of consumers) this.#gone(consumer);
    this.#ended = true;
    this.recover();
    for (const consumer of consumers) consumer.source.leave(consumer);
  }
}

/** The message of an item with what its queue says about this delivery. */
export function asDelivered({ source, message, deliveryCount }: QueueItem): AmqpMessage {
  if (keepsBlindKeys(source.policy) && notesOf(message!).furtherKeys) {
    message = withHeader(message!, "BCC", undefined);
  }
  if (deliveryCount === undefined) return message!;
  return withHeader(message!, "x-delivery-count", integerField(deliveryCount));
}
