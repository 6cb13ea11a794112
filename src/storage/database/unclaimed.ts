import type { Log } from "../../platform/log.ts";

/** A channel that has data in the database but is not in the configuration. */
export interface Unclaimed {
  readonly name: string;
  /** The number of records, values or jobs that the channel has. */
  readonly entries: number;
}

/** The maximum number of channel names in the log line. The total is logged separately. */
const MOST_NAMES = 10;

/** An SQL expression that computes `Unclaimed.entries` for a row of the `channels` table. */
export const ENTRIES = `CASE kind
  WHEN 'append' THEN next - floor
  WHEN 'latest' THEN (SELECT count(*) FROM latest_values WHERE channel = name)
  ELSE (SELECT count(*) FROM queue_items WHERE channel = name) END`;

/**
 * Logs the channels that are stored but not configured. A renamed channel starts again at offset 1,
 * and this line tells the operator why.
 */
export function sayUnclaimed(unclaimed: readonly Unclaimed[], provider: string, log: Log): void {
  if (unclaimed.length === 0) return;
  log.info("channels are stored here and not configured; what they keep is out of reach", {
    provider,
    channels: unclaimed.length,
    names: unclaimed.slice(0, MOST_NAMES).map(({ name }) => name).join(","),
    entries: unclaimed.reduce((sum, { entries }) => sum + entries, 0),
  });
}
