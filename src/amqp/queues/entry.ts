import type { AmqpMessage } from "../message.ts";
import type { ConsumerSource, QueueItem } from "./source.ts";

/**
 * The states of a message in a queue. `out` means delivered but not acknowledged, and `dying` means
 * waiting to be dead-lettered.
 *
 * ```
 * pending --stored--> ready --deliver--> out --ack--> gone
 *                     |   ^--- requeue ---'|            ^
 *     expired, maxlen |                    | rejected,  | its dead letter is stored
 *                     '-----> dying <------' limit      |
 *                               '-----------------------'
 * ```
 */
export type EntryState = "pending" | "ready" | "out" | "dying" | "gone";

/** One message in one queue. */
export class QueueEntry<Queue extends ConsumerSource = ConsumerSource> implements QueueItem {
  state: EntryState = "pending";
  redelivered = false;
  restored = false;
  /** The message, or undefined while it is only in the store. */
  message: AmqpMessage | undefined = undefined;
  /** The number of times that the message was requeued. Only quorum queues count it. */
  deliveryCount: number | undefined = undefined;
  /**
   * The expiry time in milliseconds on the monotonic clock. It is undefined if the message never
   * expires.
   */
  expiresAt: number | undefined = undefined;
  heapIndex = -1;

  constructor(
    readonly source: Queue,
    readonly seq: number,
    /** The size of the message body in bytes. */
    readonly bytes: number,
    /** True if the message has a row in the store. */
    readonly durable: boolean,
    readonly priority: number,
  ) {}
}
