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

/** One job with an AMQP consumer, from its delivery on. */
class JobItem implements QueueItem {
  readonly durable = true;
  /** Set by the slot that was sent the job. */
  held: LeasedJob | undefined;

  constructor(
    readonly source: JobQueue,
    readonly message: AmqpMessage,
    readonly redelivered: boolean,
  ) {}
}

/**
 * A place for one job of one consumer in the worker pool of the channel: a consumer with a prefetch of
 * ten has up to ten of them at work and one that is free.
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

  /** Room is counted in deliveries. */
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

  /** The channel of the consumer wakes its sources when it has capacity again. */
  waitForRoom(): void {}
}

/** A place for a basic.get, which is in no pool. */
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

/** The slots of one consumer. */
interface Slots {
  /** At most one, in the end: the next job needs no more. */
  readonly free: Set<WorkerSlot>;
  readonly busy: Set<WorkerSlot>;
}

/**
 * A `queue` channel as AMQP clients see it: a durable queue of its name. A delivery leases a job, ack
 * resolves it; nack and reject count the attempt, so that backoff and dead letters of the channel apply.
 * MQTT workers and AMQP consumers take turns in one pool, and a job has one holder.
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

  /** Consumers that had no capacity may have some. */
  pump(): void {
    for (const [taker, { free }] of this.#slots) {
      for (const slot of free) this.channel.roomMade(slot);
      this.#haveFreeSlot(taker);
    }
  }

  /** A slot was given a job, or is done with it. @internal */
  slotChanged(slot: WorkerSlot): void {
    const slots = this.#slots.get(slot.taker);
    if (slots === undefined) return;
    if (slot.held !== undefined) {
      slots.free.delete(slot);
      slots.busy.add(slot);
      return;
    }
    slots.busy.delete(slot);
    // The one that has just become free is served first.
    for (const other of slots.free) this.channel.exit(other);
    slots.free.clear();
    slots.free.add(slot);
  }

  /** @internal */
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

  /** What a consumer only had when it left costs no attempt: it may never have looked at it. */
  requeue(items: readonly QueueItem[], failed = false): void {
    const counts = failed && this.host.settings.requeueCountsAttempt;
    for (const item of items) this.#settle(item, counts ? "return" : "untouched");
  }

  #settle(item: QueueItem, verdict: "ack" | "return" | "untouched"): void {
    const { held } = item as JobItem;
    // A job whose visibility timeout has passed is somebody else's: the answer does nothing.
    if (held !== undefined) void this.channel.settle(held, verdict);
  }

  // --------------------------------------------------------------------------------- jobs as messages

  /** A job as a message: its topic as the key, what AMQP has no field for in headers. @internal */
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
