import type { Log } from "../../../platform/log/log.ts";
import type { StoreKind } from "../../contract.ts";
import { isOwnStore } from "../../channels/channel_data.ts";

/** A channel that is in the database but not in the configuration. It may be empty. */
export interface Unclaimed {
  readonly name: string;
  readonly kind: StoreKind;
  readonly entries: number;
}

const MOST_NAMES = 10;

/** The tables whose rows belong to the store that their column `channel` names. */
export const TABLES_OF_STORES = [
  "records",
  "latest_values",
  "queue_items",
  "positions",
  "held_publishes",
  "saguin_segments",
];

export const ENTRIES = `CASE kind
  WHEN 'append' THEN next - floor
  WHEN 'latest' THEN (SELECT count(*) FROM latest_values WHERE channel = name)
  ELSE (SELECT count(*) FROM queue_items WHERE channel = name) END`;

/**
 * If an operator renames a channel, the new name starts empty, and this log line explains where the
 * old data is.
 */
export function sayUnclaimed(all: readonly Unclaimed[], provider: string, log: Log): void {
  // The broker opens its own stores later, when it needs them.
  const unclaimed = all.filter(({ name, entries }) => entries > 0 && !isOwnStore(name));
  if (unclaimed.length === 0) return;
  log.info("the database has channels that are not configured; their data is kept but not served", {
    provider,
    channels: unclaimed.length,
    names: unclaimed.slice(0, MOST_NAMES).map(({ name }) => name).join(","),
    entries: unclaimed.reduce((sum, { entries }) => sum + entries, 0),
  });
}
