import type { Log } from "../../platform/log/log.ts";

/** A channel that has data in the database but is not in the configuration. */
export interface Unclaimed {
  readonly name: string;
  readonly entries: number;
}

const MOST_NAMES = 10;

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
  const unclaimed = all.filter(({ name }) => !/^\$(bridge|saguin)\//.test(name));
  if (unclaimed.length === 0) return;
  log.info("channels are stored here and not configured; what they keep is out of reach", {
    provider,
    channels: unclaimed.length,
    names: unclaimed.slice(0, MOST_NAMES).map(({ name }) => name).join(","),
    entries: unclaimed.reduce((sum, { entries }) => sum + entries, 0),
  });
}
