import type { AppendStore, LatestStore, Provider, QueueStore } from "../storage/contract.ts";
import type { ValueStamp } from "../storage/contract/latest.ts";
import type { BorrowedMessage, Message, Offset } from "../storage/record.ts";

export type Destination = AppendDestination | LatestDestination | QueueDestination;

interface AnyDestination {
  readonly name: string;
  readonly provider: Provider;
  published: number;
  /** True if subscribers get its messages even after their Message Expiry Interval. */
  readonly deliversExpired?: boolean;
  /** Called when a record has been stored and may be delivered to readers. */
  readonly recorded: (offset: Offset, message: BorrowedMessage, bytes?: number) => void;
}

interface AppendDestination extends AnyDestination {
  readonly kind: "append";
  readonly store: AppendStore;
  /** Called when a publish with the retain flag has been stored as a record. */
  storedRetained(topic: string): void;
  /**
   * Sends a QoS 0 message to the connected subscribers although it could not be stored because the
   * disk is full. The message has no offset.
   */
  passOn(message: Message): void;
  /**
   * Estimates the cost of delivering one record on `topic`. Returns 0 if the channel has so few
   * subscribers that the cost does not matter.
   */
  deliveryCost(topic: string): number;
}

export interface LatestDestination extends AnyDestination {
  readonly kind: "latest";
  readonly store: LatestStore;
  passOn(message: Message): void;
  deliveryCost(topic: string): number;
  isPast(message: Message | ValueStamp): boolean;
  /** Called when a publish deleted a topic that had no value. Such a publish gets no offset. */
  readonly deletedNothing: (message: BorrowedMessage) => void;
}

interface QueueDestination extends AnyDestination {
  readonly kind: "queue";
  readonly lostJobs: { add(now: number): void };
  readonly store: QueueStore;
  retainIgnored: number;
}

/**
 * The estimated cost of sending a message to one connected subscriber. It is relative to the cost
 * of only queueing the message for a subscriber, which is 1.
 */
export const SENT_AT_ONCE = 4;

export const FEW_READERS = 64;

/** Returns true if a publish replaces the last message that is kept for its topic. */
export function setsValue(
  channel: Pick<Destination, "kind"> | undefined,
  retain: boolean,
): boolean {
  return channel === undefined ? retain : channel.kind === "latest";
}
