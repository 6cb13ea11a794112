import type { QueueChannel } from "../../broker/channels/queue/channel.ts";
import type { Worker, WorkerState } from "../../broker/channels/queue/worker.ts";
import { HeldJobs, JobOrder, type LeasedJob } from "../../broker/channels/queue/held_jobs.ts";
import type { JobLoad } from "../../broker/channels/queue/job_load.ts";
import type { WorkerExit } from "../../broker/channels/queue/suspicion.ts";
import { withoutAmqpProperties } from "../../broker/channels/queue/delivery.ts";
import { restoreJobProperties } from "../crossing/job_properties.ts";
import type { Provider } from "../../storage/contract.ts";
import { utf8Length } from "../../storage/record.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { AmqpCounters } from "../counters.ts";
import { keyOf } from "../crossing/names.ts";
import { amqpProperties } from "../crossing/properties.ts";
import type { ResponseTopics } from "../crossing/response_topics.ts";
import { composeMessage, LONGEST_SHORT_STRING, PERSISTENT } from "../wire/properties.ts";
import { integerField, textField } from "../wire/table.ts";
import { encodeText } from "../wire/text.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "./source.ts";
import { userOf } from "../owner.ts";

/**
 * Adapts an AMQP consumer to the worker interface of a job queue. For a basic.get, there is no
 * consumer, and the worker takes a single job.
 */
class AmqpWorker implements Worker {
  readonly acknowledges = false;
  readonly prefetches = true;
  /** The prefetch count limits an AMQP consumer instead, which `hasRoom` checks. */
  readonly full = false;
  state: WorkerState = "away";
  subscribed = true;
  needed = 0;

  constructor(
    private readonly queue: JobQueue,
    readonly jobs: HeldJobs,
    private readonly consumer: QueueConsumer | undefined,
  ) {}

  get holder(): string {
    return this.consumer?.user ? `amqp:${userOf(this.consumer.user)}` : "amqp";
  }

  get live(): boolean {
    return this.subscribed && this.consumer !== undefined;
  }

  get hasRoom(): boolean {
    return this.consumer?.hasCapacity === true;
  }

  /** AMQP limits the number of deliveries and not their size. */
  fits(): boolean {
    return true;
  }

  send(job: LeasedJob): boolean {
    this.consumer!.deliver(this.queue.item(job));
    return true;
  }

  /** The AMQP channel itself resumes delivery when the consumer has capacity again. */
  waitForRoom(): void {}
}

/** Decides what a lost connection costs its jobs. Call it before any of them is requeued. */
export function blameJobs(items: Iterable<QueueItem>, exit: WorkerExit): void {
  for (const { lease } of items) {
    if (lease?.channel.isCurrent(lease.job)) lease.channel.blame(lease.job, exit);
  }
}

/** Shows a `queue` channel to AMQP clients as a durable queue with the same name. */
export class JobQueue implements ConsumerSource {
  readonly heldExclusively = false;
  readonly deleted = false;
  readonly shared: AmqpRefusal;
  readonly #workers = new Map<QueueConsumer, AmqpWorker>();
  /** An older job may have been delivered before the restart, so it is marked as redelivered. */
  readonly #firstNewOffset: number;

  /** @param undeliveredFrom what the method of that name returned at the last stop, if known */
  constructor(
    private readonly channel: QueueChannel,
    private readonly host: {
      schedule(queue: { pump(): void }): void;
      readonly counters: AmqpCounters;
      readonly responseTopics: ResponseTopics;
      readonly settings: { readonly requeueCountsAttempt: boolean };
    },
    undeliveredFrom = Infinity,
  ) {
    this.#firstNewOffset = Math.min(undeliveredFrom, channel.store.next());
    this.shared = refuse(
      Reply.AccessRefused,
      `'${channel.name}' is a queue channel, whose jobs MQTT workers take too: no consumer can have ` +
        "it exclusively",
    );
  }

  get name(): string {
    return this.channel.name;
  }

  get provider(): Provider {
    return this.channel.provider;
  }

  /** Returns the offset from which on no worker has had a job, or undefined if no such job waits. */
  undeliveredFrom(): number | undefined {
    const { store, highestDelivered } = this.channel;
    const from = Math.max(this.#firstNewOffset, highestDelivered + 1);
    return store.depth() > 0 && from < store.next() ? from : undefined;
  }

  get messageCount(): number {
    return Math.max(0, this.channel.store.depth() - this.channel.inFlight);
  }

  get consumerCount(): number {
    return this.#workers.size + this.channel.workers;
  }

  get settling(): Promise<void> | undefined {
    return this.channel.settled();
  }

  flushed(): Promise<void> | undefined {
    return this.provider.flushes?.all();
  }

  get unackedCount(): number {
    return this.channel.inFlight;
  }

  get consumerList(): readonly QueueConsumer[] {
    return [...this.#workers.keys()];
  }

  // ---------------------------------------------------------------------------------------- consumers

  join(consumer: QueueConsumer): void {
    const worker = new AmqpWorker(
      this,
      new HeldJobs(this.channel.terms, consumer.jobOrder),
      consumer,
    );
    this.#workers.set(consumer, worker);
    this.channel.enter(worker);
  }

  leave(consumer: QueueConsumer): void {
    const worker = this.#workers.get(consumer);
    if (worker === undefined) return;
    this.#workers.delete(consumer);
    this.channel.exit(worker);
  }

  wake(): void {
    this.host.schedule(this);
  }

  pump(): void {
    for (const worker of this.#workers.values()) this.channel.roomMade(worker);
  }

  offerJobs(): Promise<void> | undefined {
    this.pump();
    return this.channel.dispatching;
  }

  async take(load?: JobLoad): Promise<QueueItem | undefined> {
    const { channel } = this;
    const jobs = new HeldJobs(channel.terms, new JobOrder(load));
    const job = await channel.lend(new AmqpWorker(this, jobs, undefined));
    return job && this.item(job);
  }

  // ----------------------------------------------------------------------------------------- settling

  acknowledged(item: QueueItem): void {
    this.#settle(item, "ack");
  }

  discarded(item: QueueItem): void {
    this.#settle(item, "return");
  }

  /**
   * `failed` means a nack or reject, which uses up an attempt if `requeueCountsAttempt` is on.
   * After a lost connection, `blameJobs` has decided that.
   */
  requeue(items: readonly QueueItem[], failed = false): void {
    const counts = failed && this.host.settings.requeueCountsAttempt;
    for (const item of items) this.#settle(item, counts ? "return" : "untouched");
  }

  #settle(item: QueueItem, verdict: "ack" | "return" | "untouched"): void {
    // After its visibility timeout the job may belong to another worker, and this has no effect.
    void this.channel.settle(item.lease!.job, verdict);
  }

  // --------------------------------------------------------------------------------- jobs as messages

  /** @internal */
  item(job: LeasedJob): QueueItem {
    const { offset, attempt, redelivered } = job.offer;
    const message = withoutAmqpProperties(job.offer.message);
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
    restoreJobProperties(job.offer.message, properties, headers);
    const address = utf8Length(topic) <= LONGEST_SHORT_STRING
      ? { exchange: "amq.topic", routingKey: keyOf(topic) }
      : { exchange: "", routingKey: this.name };
    return {
      source: this,
      message: composeMessage(address, properties, payload),
      redelivered: attempt > 1 || redelivered === true || offset < this.#firstNewOffset,
      durable: true,
      lease: { job, channel: this.channel },
    };
  }
}
