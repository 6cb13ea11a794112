/** What the providers share about the stores that have data but are not in the configuration. */
import { withoutDeadLetterSuffix } from "../../topics/dead_letter.ts";
import { isOwnStore } from "../channels/channel_data.ts";
import type { AppendStore, LatestStore, QueueStore, StoreSpec } from "../contract.ts";

export type AnyStore = AppendStore | LatestStore | QueueStore;

export const ENTRY_NOUNS = { append: "record", latest: "value", queue: "job" };

export interface CountedStore extends StoreSpec {
  readonly entries: number;
}

/** A stored channel. A queue and its dead letters are one channel with two stores. */
export interface StoredChannelSummary {
  readonly name: string;
  /** Empty if the channel's snapshot cannot be read. */
  readonly stores: readonly CountedStore[];
  /** Says why the snapshot cannot be read. */
  readonly fault?: string;
}

export function channelsOfStores(stores: readonly CountedStore[]): StoredChannelSummary[] {
  const nameOf = ({ channel }: StoreSpec) => withoutDeadLetterSuffix(channel);
  const ofUsers = stores.filter(({ channel }) => !isOwnStore(channel));
  return Array.from(Map.groupBy(ofUsers, nameOf), ([name, stores]) => ({ name, stores }));
}

export function entriesIn(store: AnyStore): number {
  if (store.kind === "append") return store.next() - store.floor();
  return store.kind === "latest" ? store.size() : store.depth();
}
