import type { ChannelState } from "../../database/stores/channel_state.ts";
import { parseProperties } from "../../database/columns/message_text.ts";
import type { Unpacker } from "../../database/requests/packing.ts";
import { type RemovalCutoffs, ValueSummary } from "../../index/value_summary.ts";
import { rowsOf, type Runner } from "../client/statement.ts";

/**
 * SQL for a message's Message Expiry Interval. A regular expression finds it in the JSON column
 * `props`. It cannot match inside a JSON string by mistake, because quotes are escaped there.
 */
export const INTERVAL = `substring(props FROM '[{,]"messageExpiry":([0-9]+)')::bigint`;

/** SQL for the time at which that interval ends. */
export const EXPIRY = `timestamp + 1000000000 * ${INTERVAL}`;

/**
 * Caches the age of the oldest value in each latest-value channel. With this cache, the periodic
 * expiry check needs no query until a value is old enough to expire.
 *
 * A database index on the timestamps is avoided, because it would add vacuum work for every new
 * value.
 */
export class ValueAges {
  readonly #summaries = new Map<number, { readonly summary: ValueSummary; whole: boolean }>();

  add(
    store: number,
    rows: readonly Pick<Unpacker, "timestamp" | "payload" | "properties">[],
  ): void {
    const known = this.#summaries.get(store);
    if (known === undefined) return;
    for (const { timestamp, payload, properties } of rows) {
      known.summary.addValue(
        0,
        timestamp,
        payload.length === 0,
        parseProperties(properties ?? "").messageExpiry,
      );
    }
  }

  forget(): void {
    this.#summaries.clear();
  }

  async mayBeDue(
    runner: Runner,
    { channel, index }: ChannelState,
    due: RemovalCutoffs,
  ): Promise<boolean> {
    const known = this.#summaries.get(index);
    if (known?.whole && !known.summary.mayBeDue(due)) return false;
    // Register the summary before the query, so that it includes values committed in the meantime.
    const fresh = { summary: new ValueSummary(), whole: false };
    this.#summaries.set(index, fresh);
    const rows = await rowsOf(
      runner,
      `SELECT length(payload) = 0, min(timestamp), min(${EXPIRY}) FROM latest_values
      WHERE channel = $1 AND timestamp > 0 GROUP BY 1`,
      channel,
    );
    for (const [deletion, oldest, expiry] of rows) {
      fresh.summary.addValue(0, BigInt(oldest), deletion, undefined);
      if (expiry !== null) fresh.summary.addValue(0, BigInt(expiry), deletion, 0);
    }
    fresh.whole = true;
    return fresh.summary.mayBeDue(due);
  }
}
