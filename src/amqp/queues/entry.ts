import type { AmqpMessage } from "../message.ts";
import type { ConsumerSource, QueueItem } from "./source.ts";

/**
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
  /** Undefined while the store alone has it. */
  message: AmqpMessage | undefined = undefined;
  /** Counted by quorum queues only. */
  deliveryCount: number | undefined = undefined;
  /** On the monotonic clock; undefined for never. */
  expiresAt: number | undefined = undefined;
  heapIndex = -1;

  constructor(
    readonly source: Queue,
    readonly seq: number,
    /** Bytes of the body. */
    readonly bytes: number,
    /** A row of the store goes with it. */
    readonly durable: boolean,
    readonly priority: number,
  ) {}
}
