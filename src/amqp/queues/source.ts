import type { AmqpMessage } from "../message.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { QueuePolicy } from "./arguments.ts";
import type { JobOrder, LeasedJob } from "../../broker/channels/queue/held_jobs.ts";
import type { JobLoad } from "../../broker/channels/queue/job_load.ts";
import type { QueueChannel } from "../../broker/channels/queue/channel.ts";

/**
 * An AMQP queue or a `queue` channel. Each delivered message must later be acknowledged, discarded
 * or requeued, exactly once.
 */
export interface ConsumerSource {
  readonly name: string;
  /** Undefined for a job queue, which has no arguments. */
  readonly policy?: QueuePolicy;
  /** True if a message with a `BCC` header has entered the queue since the broker started. */
  readonly hasBccMessages?: boolean;
  /** The number of messages that are ready for delivery. */
  readonly messageCount: number;
  readonly consumerCount: number;
  readonly heldExclusively: boolean;
  readonly unackedCount: number;
  /** A copy, with only the AMQP consumers. */
  readonly consumerList: readonly QueueConsumer[];
  /** The refusal for an exclusive consumer, or undefined if the queue allows one. */
  readonly shared: AmqpRefusal | undefined;
  /** Resolves when a job queue's acknowledgements are stored. Undefined if none is pending. */
  readonly settling?: Promise<void> | undefined;
  /** A deleted queue accepts and delivers no messages. */
  readonly deleted: boolean;
  /** Waits until the stored settlements are on the disk, as `Flushes` does. */
  flushed(): Promise<void> | undefined;
  join(consumer: QueueConsumer): void;
  leave(consumer: QueueConsumer): void;
  /** Resumes delivery, because a consumer may have regained capacity. */
  wake(): void;
  /**
   * Returns false if nothing was delivered. A job queue lacks this method, because it must first
   * read each job from storage.
   */
  deliverOne?(): boolean;
  /** Makes a job queue look for jobs. Returns undefined if no search is needed. */
  offerJobs?(): Promise<void> | undefined;
  /**
   * Takes the next message for a basic.get. Returns undefined if none is ready.
   * @param load the jobs that the connection holds
   */
  take(load?: JobLoad): QueueItem | undefined | Promise<QueueItem | undefined>;
  acknowledged(item: QueueItem): void;
  discarded(item: QueueItem): void;
  /** Returns messages to their original positions. `failed` means a nack or reject. */
  requeue(items: readonly QueueItem[], failed?: boolean): void;
}

export interface QueueItem {
  /** The message was published before the last restart. */
  readonly restored?: boolean;
  readonly source: ConsumerSource;
  /** It is loaded at the moment of delivery. Afterwards the queue may evict it. */
  readonly message: AmqpMessage | undefined;
  readonly redelivered: boolean;
  /** The number of requeues, if the queue counts deliveries. */
  readonly deliveryCount?: number;
  /** The message is in storage, so an acknowledgement must delete it there. */
  readonly durable: boolean;
  /** Set if this message is a job. */
  readonly lease?: { readonly job: LeasedJob; readonly channel: QueueChannel };
}

export interface QueueConsumer {
  /** The login as an owner's text (see `owner.ts`). It is empty for an anonymous client. */
  readonly user: string;
  readonly exclusive: boolean;
  readonly jobOrder: JobOrder;
  /** A consumer is served only while no consumer of higher priority has capacity. */
  readonly priority: number;
  readonly unacked: number;
  readonly room: number;
  readonly hasCapacity: boolean;
  deliver(item: QueueItem): void;
  /** The queue was deleted, or the consumer's user may no longer read it. */
  sourceGone(): void;
}
