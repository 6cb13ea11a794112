import type { AmqpMessage } from "../message.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { QueuePolicy } from "./arguments.ts";

/**
 * A source of messages for consumers and basic.get: an AMQP queue or a `queue` channel of the
 * broker. Each delivered message is handed back through exactly one of `acknowledged`, `discarded`
 * and `requeue`.
 */
export interface ConsumerSource {
  readonly name: string;
  /** The settings from the queue's arguments. It is undefined for a `queue` channel. */
  readonly policy?: QueuePolicy;
  /** The number of messages that are ready for delivery. */
  readonly messageCount: number;
  readonly consumerCount: number;
  /** True if the source has an exclusive consumer. */
  readonly heldExclusively: boolean;
  /** The number of deliveries that are not acknowledged yet. */
  readonly unackedCount: number;
  /** A copy of the list of the source's AMQP consumers. */
  readonly takers: readonly QueueConsumer[];
  /** The refusal for an exclusive consumer, or undefined if the source allows one. */
  readonly shared: AmqpRefusal | undefined;
  /**
   * Resolves when the acknowledgements of this source are stored. It is undefined if none is
   * pending or if `Removals` tracks them.
   */
  readonly settling?: Promise<void> | undefined;
  /** True once the source is deleted. It then accepts and delivers no messages. */
  readonly deleted: boolean;
  join(taker: QueueConsumer): void;
  leave(taker: QueueConsumer): void;
  /** Resumes delivery, because a consumer may have regained capacity. */
  wake(): void;
  /**
   * Takes the next message for a basic.get and marks it as delivered. Returns undefined if no
   * message is ready.
   */
  take(): QueueItem | undefined | Promise<QueueItem | undefined>;
  acknowledged(item: QueueItem): void;
  /** Handles a nack or reject without requeue. */
  discarded(item: QueueItem): void;
  /** Puts messages back at their original positions. `failed` is true after a nack or reject. */
  requeue(items: readonly QueueItem[], failed?: boolean): void;
}

/** A message that a queue has handed out for delivery. */
export interface QueueItem {
  /** True if the message was read from the store at the start of the broker. */
  readonly restored?: boolean;
  readonly source: ConsumerSource;
  /** The message. It is set at delivery, and may be evicted from memory afterwards. */
  readonly message: AmqpMessage | undefined;
  readonly redelivered: boolean;
  /** The number of times that the message was requeued, if its queue counts deliveries. */
  readonly deliveryCount?: number;
  /** True if the message is stored, so that acknowledging it needs a write. */
  readonly durable: boolean;
}

/** The parts of a consumer that a queue uses. */
export interface QueueConsumer {
  /** The consumer's authenticated user name. It is empty for an anonymous client. */
  readonly user: string;
  readonly exclusive: boolean;
  /**
   * The consumer's `x-priority`. A consumer is served only while no consumer of higher priority has
   * capacity.
   */
  readonly priority: number;
  /** The number of further deliveries that the consumer can take now. */
  readonly room: number;
  /** Whether one more delivery may be made now. */
  readonly hasCapacity: boolean;
  /**
   * Sends a message to the consumer, which later acknowledges or requeues it at the item's source.
   */
  deliver(item: QueueItem): void;
  /**
   * Cancels the consumer because its queue was deleted or its user may no longer read the queue.
   */
  sourceGone(): void;
}
