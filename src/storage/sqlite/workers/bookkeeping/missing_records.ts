/**
 * Finds the gaps in a log's offsets that the broker has not left itself. A disk that returns an older
 * version of a page makes such gaps, and SQLite does not notice them.
 */
import type { DatabaseSync } from "node:sqlite";
import { ownGapsOf } from "../../../logs/gaps.ts";
import type { Offset } from "../../../record.ts";
import { BrokenInvariant, reportDamage } from "../../errors/damage.ts";
import { cached } from "../connection/statements.ts";

/** The size of a record. Garbled headers count as none. PostgreSQL stores it as the column `size`. */
export const SQLITE_SIZE = "length(payload) + octet_length(topic) + octet_length(message_id) + " +
  "iif(json_valid(headers), (SELECT total(octet_length(atom)) FROM json_tree(headers)), 0)";

/** The size of the records of channel ?1, as its counters should have it. */
export const LOG_BYTES = `SELECT total(${SQLITE_SIZE}) FROM records WHERE channel = ?1`;

export const FURTHEST_READER =
  "SELECT coalesce(max(offset), 0) AS offset FROM positions WHERE channel = ?1";

class RecordsMissing extends BrokenInvariant {
  constructor(channel: string, readonly first: Offset, end: Offset) {
    super(`channel "${channel}" misses the records from offset ${first} to ${end - 1}`);
  }
}

/**
 * Judges the offsets that one connection reads. It reads nothing itself until one is missing. The
 * caller must have a transaction open, or retention could look like damage.
 */
export class LogGaps {
  /** For each log, the offset below which every gap is known to be the broker's own. */
  readonly #soundBelow = new Map<string, Offset>();

  constructor(private readonly database: DatabaseSync) {}

  /**
   * Takes note that a read expected the offset `expected`, and found `found` or ended there.
   * @throws BrokenInvariant unless the two are equal, or the gap is accounted for
   */
  demand(channel: string, expected: Offset, found: Offset): void {
    if (found === expected || ownGapsOf(channel) === "anywhere") return;
    if (found < expected) {
      throw new BrokenInvariant(`channel "${channel}" has offset ${found} out of order`);
    }
    if (found <= (this.#soundBelow.get(channel) ?? 0)) return;
    const { floor, next, bytes } = cached(
      this.database,
      "SELECT floor, next, bytes FROM channels WHERE name = ?",
    ).get(channel) as Record<string, number>;
    const first = Math.max(Math.ceil(expected), floor);
    const end = Math.min(found, next);
    if (first >= end) return;
    if (ownGapsOf(channel) === "behind readers") {
      const sent = cached(this.database, FURTHEST_READER).get(channel)!.offset as Offset;
      if (end <= sent) return void this.#soundBelow.set(channel, sent);
      // The reader that left the gap may be gone. Its deletions were counted, and a loss is not.
      const { found } = cached(this.database, `SELECT (${LOG_BYTES}) AS found`).get(channel)!;
      if (found === bytes) return void this.#soundBelow.set(channel, next);
    }
    throw new RecordsMissing(channel, first, end);
  }

  /** Like `demand`, for all offsets that a read from `from` up to `end` has found. */
  demandAll(channel: string, from: Offset, end: Offset, offsets: readonly Offset[]): void {
    for (const offset of offsets) {
      this.demand(channel, from, offset);
      from = offset + 1;
    }
    if (from < end) this.demand(channel, from, end);
  }
}

/**
 * Runs a read of the offsets from `from` up to `end`. If it meets a gap further on, that is reported,
 * and the read ends before it. So a reader gets all that it can, and then waits at the gap.
 */
export function upToGap<T>(from: Offset, end: Offset, read: (end: Offset) => T): T {
  try {
    return read(end);
  } catch (error) {
    if (!(error instanceof RecordsMissing && from < error.first && error.first < end)) throw error;
    reportDamage(error);
    return upToGap(from, error.first, read);
  }
}
