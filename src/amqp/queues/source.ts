import type { AmqpMessage } from "../message.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { QueuePolicy } from "./arguments.ts";
import type { JobOrder, LeasedJob } from "../../broker/channels/held_jobs.ts";
import type { QueueChannel } from "../../broker/channels/queue.ts";

/**
 * A queue that AMQP clients can consume from. It is an ordinary AMQP queue or one of the broker's
 * job queues (a `queue` channel). Each delivered message must later be acknowledged, discarded or
 * requeued, exactly once.
 */
export interface ConsumerSource {
  readonly name: string;
  /**
   * The settings from the queue's arguments, such as TTL and maximum length. It is undefined for a
   * job queue from the broker's configuration, which has no arguments.
   */
  readonly policy?: QueuePolicy;
  /** True if a message with a `BCC` header has entered the queue since the broker started. */
  readonly tookBlindKeys?: boolean;
  /** The number of messages that are ready for delivery. */
  readonly messageCount: number;
  readonly consumerCount: number;
  /** True if the queue has an exclusive consumer. */
  readonly heldExclusively: boolean;
  /** The number of deliveries that are not acknowledged yet. */
  readonly unackedCount: number;
  /** A copy of the list of the queue's AMQP consumers. */
  readonly consumerList: readonly QueueConsumer[];
  /**
   * The refusal for a client that asks to be this queue's exclusive consumer. It is undefined if
   * the queue allows an exclusive consumer.
   */
  readonly shared: AmqpRefusal | undefined;
  /**
   * A promise that resolves when a job queue has stored its pending acknowledgements. It is
   * undefined if none is pending, and always undefined for an ordinary AMQP queue.
   */
  readonly settling?: Promise<void> | undefined;
  /** True once the queue is deleted. A deleted queue accepts and delivers no messages. */
  readonly deleted: boolean;
  join(consumer: QueueConsumer): void;
  leave(consumer: QueueConsumer): void;
  /** Resumes delivery, because a consumer may have regained capacity. */
  wake(): void;
  /**
   * Delivers one message now. Returns false if no message or no consumer is ready. A job queue lacks
   * this method, because a job queue must first read each job from storage.
   */
  deliverOne?(): boolean;
  /**
   * Makes a job queue look for jobs to deliver to its consumers. Returns a promise that resolves
   * when the search has ended, or undefined if no search is needed. Only job queues have this
   * method.
   */
  offerJobs?(): Promise<void> | undefined;
  /**
   * Takes the next message for a basic.get and marks it as delivered. Returns undefined if no
   * message is ready.
   */
  take(): QueueItem | undefined | Promise<QueueItem | undefined>;
  acknowledged(item: QueueItem): void;
  /**
   * Called when a consumer rejects a message with a nack or reject, and does not ask to requeue it.
   */
  discarded(item: QueueItem): void;
  /**
   * Puts delivered messages back at their original positions in the queue. `failed` is true if the
   * consumer sent a nack or reject, as opposed to disconnecting, for example.
   */
  requeue(items: readonly QueueItem[], failed?: boolean): void;
}

/** A message that a queue has handed out for delivery. */
export interface QueueItem {
  /**
   * True if the message was published before the last broker restart and was restored from storage.
   */
  readonly restored?: boolean;
  readonly source: ConsumerSource;
  /**
   * The message content. It is always loaded at the moment of delivery. Afterwards it can be
   * undefined, because the queue may evict it from memory.
   */
  readonly message: AmqpMessage | undefined;
  readonly redelivered: boolean;
  /** The number of times that the message was requeued, if its queue counts deliveries. */
  readonly deliveryCount?: number;
  /** True if the message is saved in storage, so that an acknowledgement must delete it there. */
  readonly durable: boolean;
  /**
   * The job and its job queue, if this message is a job. The job is leased, which means that it is
   * reserved for one consumer for a limited time.
   */
  readonly lease?: { readonly job: LeasedJob; readonly channel: QueueChannel };
}

/** The interface through which a queue uses one of its consumers. */
export interface QueueConsumer {
  /** The consumer's authenticated user name. It is empty for an anonymous client. */
  readonly user: string;
  readonly exclusive: boolean;
  /**
   * Records the order in which the consumer's connection received its unfinished jobs, across all
   * job queues.
   */
  readonly jobOrder: JobOrder;
  /**
   * The consumer's `x-priority`. A consumer is served only while no consumer of higher priority has
   * capacity.
   */
  readonly priority: number;
  /** The number of deliveries that the consumer has not acknowledged or rejected yet. */
  readonly unacked: number;
  /** The number of further deliveries that the consumer can take now. */
  readonly room: number;
  /** Whether one more delivery may be made now. */
  readonly hasCapacity: boolean;
  /**
   * Sends a message to the consumer. The consumer later acknowledges, rejects or requeues the
   * message.
   */
  deliver(item: QueueItem): void;
  /**
   * Cancels the consumer because its queue was deleted or its user may no longer read the queue.
   */
  sourceGone(): void;
}
