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

/**
 * A job that has been delivered to an AMQP client from one of the broker's job queues (`queue`
 * channels).
 */
class JobItem implements QueueItem {
  readonly durable = true;
  /**
   * The lease that reserves this job for its consumer. The lease ends when the consumer
   * acknowledges or rejects the job, or when it times out.
   */
  held: LeasedJob | undefined;

  constructor(
    readonly source: JobQueue,
    readonly message: AmqpMessage,
    readonly redelivered: boolean,
  ) {}
}

/**
 * Represents an AMQP consumer as a worker of a job queue. A worker can hold only one job at a time,
 * but an AMQP consumer can have several unacknowledged jobs. The consumer therefore gets one
 * `WorkerSlot` for each job.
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

  /**
   * Whether a job is small enough for this consumer. It is always true, because AMQP limits the
   * number of deliveries and not their size.
   */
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
   * Called when the consumer cannot take another job. Nothing needs to be done, because the AMQP
   * channel itself resumes delivery when the consumer has capacity again.
   */
  waitForRoom(): void {}
}

/** Creates a temporary job queue worker, which takes a single job for an AMQP basic.get. */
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

/**
 * The worker slots of one AMQP consumer of a job queue. A slot holds at most one job, so a consumer
 * with several unacknowledged jobs has several slots.
 */
interface Slots {
  /**
   * The consumer's idle worker slots. A slot holds one job at a time. The set has at most one slot,
   * because that is enough to receive the next job.
   */
  readonly free: Set<WorkerSlot>;
  readonly busy: Set<WorkerSlot>;
}

/**
 * Lets AMQP clients consume from a job queue, which is a work queue defined in the broker's
 * configuration. Clients see it as a durable queue with the same name.
 *
 * Each job is leased to one AMQP consumer or MQTT worker at a time. An ack completes the job. A
 * nack or reject can count as a failed attempt, after which the job is retried or dead-lettered.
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

  /**
   * Updates a consumer's lists of busy and free slots after `slot` received or released a job. Each
   * slot holds one of the consumer's unacknowledged jobs. @internal
   */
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

  /**
   * Called after a job was delivered to a consumer. If the consumer has capacity left, it is
   * registered as waiting for one more job. @internal
   */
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
   * Puts delivered jobs back into the queue.
   * @param failed true if the consumer sent a nack or reject, and false if it disconnected. A nack
   *   or reject counts as a failed attempt if the setting `requeueCountsAttempt` is on. A
   *   disconnect does not count, because the consumer may never have started the job.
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
   * Converts a job to an AMQP message. The topic becomes the routing key. The job's topic, offset
   * and attempt number are also added as headers. @internal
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
