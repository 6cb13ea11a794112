import type { AmqpMessage } from "../message.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { QueuePolicy } from "./arguments.ts";

/**
 * Where consumers and basic.get take messages from: an AMQP queue, or a `queue` channel of the broker.
 * What was taken comes back by exactly one of `acknowledged`, `discarded` and `requeue`.
 */
export interface ConsumerSource {
  readonly name: string;
  /** A `queue` channel has none. */
  readonly policy?: QueuePolicy;
  /** Ready messages. */
  readonly messageCount: number;
  readonly consumerCount: number;
  /** A consumer holds it exclusively. */
  readonly heldExclusively: boolean;
  /** Deliveries that are out. */
  readonly unackedCount: number;
  /** Its AMQP consumers, in a list of their own. */
  readonly takers: readonly QueueConsumer[];
  /** Why no consumer can have it to itself; undefined when one can. */
  readonly shared: AmqpRefusal | undefined;
  /** Resolves once what was settled here is stored; undefined when it is, or `Removals` knows. */
  readonly settling?: Promise<void> | undefined;
  /** No further delivery to or from it. */
  readonly deleted: boolean;
  join(taker: QueueConsumer): void;
  leave(taker: QueueConsumer): void;
  /** Somebody who had no capacity may have some now. */
  wake(): void;
  /** The next message for a basic.get, out from then on; undefined when none is ready. */
  take(): QueueItem | undefined | Promise<QueueItem | undefined>;
  acknowledged(item: QueueItem): void;
  /** Refused for good: nack or reject without requeue. */
  discarded(item: QueueItem): void;
  /** Back into the queue, where they were. `failed`: by nack or reject. */
  requeue(items: readonly QueueItem[], failed?: boolean): void;
}

/** One message in one queue, while it is out. */
export interface QueueItem {
  /** True if the message was read from the store at the start of the broker. */
  readonly restored?: boolean;
  readonly source: ConsumerSource;
  /** There when it is delivered, and no longer than that has to be. */
  readonly message: AmqpMessage | undefined;
  readonly redelivered: boolean;
  /** How often it has come back, where its queue counts that. */
  readonly deliveryCount?: number;
  /** Settling it changes the store. */
  readonly durable: boolean;
}

/** A consumer as a source sees it. */
export interface QueueConsumer {
  /** Its login, for operators; empty for none. */
  readonly user: string;
  readonly exclusive: boolean;
  /** `x-priority`: a lower one is served only while no higher one has capacity. */
  readonly priority: number;
  /** How many more deliveries it would take now. */
  readonly room: number;
  /** Whether one more delivery may be made now. */
  readonly hasCapacity: boolean;
  /** The item is on its way; it comes back through its source. */
  deliver(item: QueueItem): void;
  /** The source is gone, or is not to be read by it any more. */
  sourceGone(): void;
}
