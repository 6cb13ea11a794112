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
  /**
   * Sends a QoS 0 message to the connected subscribers although it could not be stored because the
   * disk is full. The message has no offset.
   */
  passOn(message: Message): void;
  /**
   * Estimates the work of delivering a record on `topic` after its publisher is acknowledged. The
   * estimate grows with the number of subscribers, and is 0 if the channel has few readers.
   */
  reach(topic: string): number;
}

export interface LatestDestination extends AnyDestination {
  readonly kind: "latest";
  readonly store: LatestStore;
  /**
   * Sends a QoS 0 message to the connected subscribers although it could not be stored because the
   * disk is full. The message has no offset.
   */
  passOn(message: Message): void;
  reach(topic: string): number;
  /**
   * Called when a publish asked to delete the stored value of a topic, but the topic had no value.
   * No offset is assigned to such a publish.
   */
  deletedNothing(message: Message): void;
}

interface QueueDestination extends AnyDestination {
  readonly kind: "queue";
  readonly store: QueueStore;
  retainIgnored: number;
}
