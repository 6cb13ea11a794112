import type { QueueChannel } from "../../broker/channels/queue.ts";
import type { LeasedJob, Worker, WorkerState } from "../../broker/channels/queue_worker.ts";
import type { Offer } from "../../storage/contract.ts";
import { utf8Length } from "../../storage/record.ts";
import type { AmqpMessage } from "../message.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { AmqpCounters } from "../counters.ts";
import { keyOf } from "../crossing/names.ts";
import { amqpProperties } from "../crossing/properties.ts";
import type { ResponseTopics } from "../crossing/response_topics.ts";
import { composeMessage, LONGEST_SHORT_STRING, PERSISTENT } from "../wire/properties.ts";
import { integerField, textField } from "../wire/table.ts";
import { encodeText } from "../wire/text.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "./source.ts";

/** A job of a `queue` channel that has been delivered to an AMQP client. */
class JobItem implements QueueItem {
  readonly durable = true;
  /** The lease on the job. The worker slot that received the job sets it. */
  held: LeasedJob | undefined;

  constructor(
    readonly source: JobQueue,
    readonly message: AmqpMessage,
    readonly redelivered: boolean,
  ) {}
}

/**
 * Represents an AMQP consumer in the channel's worker pool, for one job at a time. A consumer with
 * a prefetch of ten has up to ten busy slots and one free slot.
 */
class WorkerSlot implements Worker {
  readonly acknowledges = false;
  state: WorkerState = "away";
  subscribed = true;
  needed = 0;
  #held: LeasedJob | undefined;

  constructor(
    private readonly queue: JobQueue,
    readonly taker: QueueConsumer,
  ) {}

  get held(): LeasedJob | undefined {
    return this.#held;
  }

  set held(held: LeasedJob | undefined) {
    this.#held = held;
    this.queue.slotChanged(this);
  }

  get holder(): string {
    return this.taker.user === "" ? "amqp" : `amqp:${this.taker.user}`;
  }

  get live(): boolean {
    return this.subscribed;
  }

  get hasRoom(): boolean {
    return this.taker.hasCapacity;
  }

  /** Always returns true, because AMQP limits the number of deliveries and not their size. */
  fits(): boolean {
    return true;
  }

  send(offer: Offer): boolean {
    const item = this.queue.item(offer);
    item.held = this.held;
    this.taker.deliver(item);
    this.queue.delivered(this.taker);
    return true;
  }

  /**
   * Does nothing, because the consumer's AMQP channel resumes delivery when it has capacity again.
   */
  waitForRoom(): void {}
}

/** Creates a temporary worker for a basic.get. It does not join the worker pool. */
function visitor(holder: string): Worker {
  return {
    acknowledges: false,
    state: "away",
    subscribed: false,
    held: undefined,
    needed: 0,
    holder,
    live: false,
    hasRoom: true,
    fits: () => true,
    send: () => false,
    waitForRoom: () => {},
  };
}

/** The worker slots of one consumer. */
interface Slots {
  /** The slots without a job. At most one is kept, because the next job needs only one. */
  readonly free: Set<WorkerSlot>;
  readonly busy: Set<WorkerSlot>;
}

/**
 * Presents a `queue` channel to AMQP clients as a durable queue with the same name. A delivery
 * leases a job, and an ack completes it. A nack or reject counts an attempt, so the channel's
 * backoff and dead letters apply. MQTT workers and AMQP consumers share one pool, and each job has
 * one holder at a time.
 */
export class JobQueue implements ConsumerSource {
  readonly heldExclusively = false;
  readonly deleted = false;
  readonly shared: AmqpRefusal;
  readonly #slots = new Map<QueueConsumer, Slots>();

  constructor(
    private readonly channel: QueueChannel,
    private readonly host: {
      schedule(queue: { pump(): void }): void;
      readonly counters: AmqpCounters;
      readonly responseTopics: ResponseTopics;
      readonly settings: { readonly requeueCountsAttempt: boolean };
    },
  ) {
    this.shared = refuse(
      Reply.AccessRefused,
      `'${channel.name}' is a queue channel, whose jobs MQTT workers take too: no consumer can have ` +
        "it exclusively",
    );
  }

  get name(): string {
    return this.channel.name;
  }

  get messageCount(): number {
    return Math.max(0, this.channel.store.depth() - this.channel.inFlight);
  }

  get consumerCount(): number {
    return this.#slots.size + this.channel.workers;
  }

  get settling(): Promise<void> | undefined {
    return this.channel.settled();
  }

  get unackedCount(): number {
    return this.channel.inFlight;
  }

  get takers(): readonly QueueConsumer[] {
    return [...this.#slots.keys()];
  }

  // ---------------------------------------------------------------------------------------- consumers

  join(taker: QueueConsumer): void {
    this.#slots.set(taker, { free: new Set(), busy: new Set() });
    this.#haveFreeSlot(taker);
  }

  leave(taker: QueueConsumer): void {
    const slots = this.#slots.get(taker);
    if (slots === undefined) return;
    this.#slots.delete(taker);
    for (const slot of [...slots.free, ...slots.busy]) this.channel.exit(slot);
  }

  wake(): void {
    this.host.schedule(this);
  }

  /** Offers jobs to consumers that may have regained capacity. */
  pump(): void {
    for (const [taker, { free }] of this.#slots) {
      for (const slot of free) this.channel.roomMade(slot);
      this.#haveFreeSlot(taker);
    }
  }

  /** Updates the free and busy sets after a slot has received or finished a job. @internal */
  slotChanged(slot: WorkerSlot): void {
    const slots = this.#slots.get(slot.taker);
    if (slots === undefined) return;
    if (slot.held !== undefined) {
      slots.free.delete(slot);
      slots.busy.add(slot);
      return;
    }
    slots.busy.delete(slot);
    // The slot that has just become free replaces the other free slots.
    for (const other of slots.free) this.channel.exit(other);
    slots.free.clear();
    slots.free.add(slot);
  }

  /** Gives the consumer a new free slot after a delivery, if it has capacity. @internal */
  delivered(taker: QueueConsumer): void {
    this.#haveFreeSlot(taker);
  }

  #haveFreeSlot(taker: QueueConsumer): void {
    const slots = this.#slots.get(taker);
    if (slots === undefined || slots.free.size > 0 || !taker.hasCapacity) return;
    const slot = new WorkerSlot(this, taker);
    slots.free.add(slot);
    this.channel.enter(slot);
  }

  async take(): Promise<QueueItem | undefined> {
    const held = await this.channel.lend(visitor("amqp"));
    if (held === undefined) return undefined;
    const item = this.item(held.offer);
    item.held = held;
    return item;
  }

  // ----------------------------------------------------------------------------------------- settling

  acknowledged(item: QueueItem): void {
    this.#settle(item, "ack");
  }

  discarded(item: QueueItem): void {
    this.#settle(item, "return");
  }

  /**
   * Requeues jobs. Only a nack or reject can count as an attempt, because a consumer that
   * disconnects may never have started the job.
   */
  requeue(items: readonly QueueItem[], failed = false): void {
    const counts = failed && this.host.settings.requeueCountsAttempt;
    for (const item of items) this.#settle(item, counts ? "return" : "untouched");
  }

  #settle(item: QueueItem, verdict: "ack" | "return" | "untouched"): void {
    const { held } = item as JobItem;
    // After its visibility timeout the job may belong to another worker, and this call has no
    // effect.
    if (held !== undefined) void this.channel.settle(held, verdict);
  }

  // --------------------------------------------------------------------------------- jobs as messages

  /**
   * Converts a job to an AMQP message. The topic becomes the routing key, and values without an
   * AMQP property become headers. @internal
   */
  item({ message, offset, attempt }: Offer): JobItem {
    const { topic, messageId, payload } = message;
    const headers = new Map([
      ["saguin-topic", textField(topic)],
      ["saguin-offset", integerField(offset)],
      ["saguin-attempt", integerField(attempt)],
    ]);
    const properties = amqpProperties(
      message,
      () => this.host.counters.propertiesLeftOut++,
      headers,
    );
    properties.delivery_mode = Uint8Array.of(PERSISTENT);
    if (utf8Length(messageId) <= LONGEST_SHORT_STRING) {
      properties.message_id = encodeText(messageId);
    }
    if (properties.reply_to !== undefined) {
      const { responseTopic } = message.properties;
      const requester = { name: message.clientId, reads: undefined };
      this.host.responseTopics.remember(responseTopic!, requester, properties.correlation_id);
    }
    const address = utf8Length(topic) <= LONGEST_SHORT_STRING
      ? { exchange: "amq.topic", routingKey: keyOf(topic) }
      : { exchange: "", routingKey: this.name };
    return new JobItem(this, composeMessage(address, properties, payload), attempt > 1);
  }
}
