import type { Log } from "../../platform/log.ts";

/** A channel that the file keeps something of, and that it was not opened with. */
export interface Unclaimed {
  readonly name: string;
  /** Records, values or jobs. */
  readonly entries: number;
}

/** Names that one line gives; how many there are stands beside them. */
const MOST_NAMES = 10;

/** `Unclaimed.entries` of a row of `channels`. */
export const ENTRIES = `CASE kind
  WHEN 'append' THEN next - floor
  WHEN 'latest' THEN (SELECT count(*) FROM latest_values WHERE channel = name)
  ELSE (SELECT count(*) FROM queue_items WHERE channel = name) END`;

/** A channel under a new name begins at offset 1, and nothing else would tell why. */
export function sayUnclaimed(unclaimed: readonly Unclaimed[], provider: string, log: Log): void {
  if (unclaimed.length === 0) return;
  log.info("channels are stored here and not configured; what they keep is out of reach", {
    provider,
    channels: unclaimed.length,
    names: unclaimed.slice(0, MOST_NAMES).map(({ name }) => name).join(","),
    entries: unclaimed.reduce((sum, { entries }) => sum + entries, 0),
  });
}
