import type { ChannelState } from "../../database/channel_state.ts";
import { parseProperties } from "../../database/message_text.ts";
import type { Unpacker } from "../../database/packing.ts";
import { type RemovalCutoffs, ValueSummary } from "../../index/value_summary.ts";
import { rowsOf, type Runner } from "../statement.ts";

/** When the Message Expiry Interval of a row runs out. A quote inside a JSON text has a backslash before it. */
export const EXPIRY =
  `timestamp + 1000000000 * substring(props FROM '[{,]"messageExpiry":([0-9]+)')::bigint`;

/**
 * The oldest times of each latest store, so that a sweep with nothing to do reads nothing. An index of the
 * times would make every new value leave work for the vacuum.
 */
export class ValueAges {
  readonly #summaries = new Map<number, { readonly summary: ValueSummary; whole: boolean }>();

  /** These values have committed. */
  add(store: number, rows: readonly Pick<Unpacker, "timestamp" | "payload" | "props">[]): void {
    const known = this.#summaries.get(store);
    if (known === undefined) return;
    for (const { timestamp, payload, props } of rows) {
      known.summary.addValue(
        0,
        timestamp,
        payload.length === 0,
        parseProperties(props ?? "").messageExpiry,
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
    // It is in place before the read, to hear of what commits meanwhile.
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
