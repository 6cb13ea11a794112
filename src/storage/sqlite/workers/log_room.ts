import type { DatabaseSync, StatementSync } from "node:sqlite";
import { IN_BROADCAST_LOG } from "../../in_flight.ts";
import { BROADCAST_LOG } from "../../contract.ts";
import type { Offset } from "../../record.ts";
import { type SizedRow, storedSize } from "./opening.ts";
import type { StoredChannels } from "./stored_channels.ts";

/** The maximum number of messages that one eviction removes. */
const MESSAGES_PER_REMOVAL = 1000;

/**
 * Chooses the messages to evict from the broadcast log when a write reaches `max_bytes`: the oldest
 * ones that are not in flight to a session. Space is freed in whole pages, so more may have to be
 * evicted than the write needs.
 */
export class LogRoom {
  #oldest: StatementSync;
  #onWire: StatementSync;

  constructor(database: DatabaseSync, private readonly channels: StoredChannels) {
    this.#oldest = database.prepare(
      "SELECT offset, topic, message_id AS messageId, headers, length(payload) AS payloadBytes " +
        "FROM records WHERE channel = ? ORDER BY offset",
    );
    this.#onWire = database.prepare(
      `SELECT DISTINCT offset FROM session_inflight WHERE ${IN_BROADCAST_LOG}`,
    );
  }

  /**
   * Returns the offsets of the oldest evictable messages, up to a total of `bytes`. The list is
   * empty if nothing can be evicted.
   */
  candidates(bytes: number): Offset[] {
    const log = this.channels.named(BROADCAST_LOG);
    if (log === undefined || log.floor === log.next) return [];
    const onWire = new Set(this.#onWire.all().map((row) => row.offset as Offset));
    const offsets: Offset[] = [];
    let found = 0;
    for (const row of this.#oldest.iterate(log.name)) {
      const { offset } = row as unknown as { offset: Offset };
      if (onWire.has(offset)) continue;
      offsets.push(offset);
      found += storedSize(row as unknown as SizedRow);
      if (found >= bytes || offsets.length === MESSAGES_PER_REMOVAL) break;
    }
    return offsets;
  }
}
