import type { AppendStore, LatestStore, Provider, QueueStore } from "../storage/contract.ts";
import type { Message, Offset } from "../storage/record.ts";

/** A channel as a publish sees it: where the record is stored, and whom to tell when it is. */
export type Destination = AppendDestination | LatestDestination | QueueDestination;

interface AnyDestination {
  readonly name: string;
  readonly provider: Provider;
  published: number;
  /** The record is stored, and may be shown to readers. */
  recorded(offset: Offset, message: Message): void;
}

interface AppendDestination extends AnyDestination {
  readonly kind: "append";
  readonly store: AppendStore;
  /** What a record of the topic costs after its answer, as `PublishEntry.reach` counts it. */
  reach(topic: string): number;
}

export interface LatestDestination extends AnyDestination {
  readonly kind: "latest";
  readonly store: LatestStore;
  reach(topic: string): number;
  /** A deletion found no value, and took no offset. */
  deletedNothing(message: Message): void;
}

interface QueueDestination extends AnyDestination {
  readonly kind: "queue";
  readonly store: QueueStore;
  retainIgnored: number;
}
