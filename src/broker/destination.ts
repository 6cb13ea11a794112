import type { AppendStore, LatestStore, Provider, QueueStore } from "../storage/contract.ts";
import type { Message, Offset } from "../storage/record.ts";

/**
 * The part of a channel that the publish path uses: the store to write a record to, and the
 * callback for a stored record.
 */
export type Destination = AppendDestination | LatestDestination | QueueDestination;

interface AnyDestination {
  readonly name: string;
  readonly provider: Provider;
  published: number;
  /** Called when a record has been stored and may be delivered to readers. */
  recorded(offset: Offset, message: Message): void;
}

interface AppendDestination extends AnyDestination {
  readonly kind: "append";
  readonly store: AppendStore;
  /** Sends a QoS 0 publish that a full disk refused to the connected subscribers, without an offset. */
  passOn(message: Message): void;
  /**
   * Returns the fan-out cost of delivering a record on `topic` after it is acknowledged, in the
   * unit of `PublishEntry.reach`.
   */
  reach(topic: string): number;
}

export interface LatestDestination extends AnyDestination {
  readonly kind: "latest";
  readonly store: LatestStore;
  /** Sends a QoS 0 publish that a full disk refused to the connected subscribers, without an offset. */
  passOn(message: Message): void;
  reach(topic: string): number;
  /** Called when a publish deleted a topic that had no value. Such a deletion uses no offset. */
  deletedNothing(message: Message): void;
}

interface QueueDestination extends AnyDestination {
  readonly kind: "queue";
  readonly store: QueueStore;
  retainIgnored: number;
}
