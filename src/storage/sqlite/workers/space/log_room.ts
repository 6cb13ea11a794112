import type { DatabaseSync, StatementSync } from "node:sqlite";
import { payloadsInFlightSql } from "../../../logs/shared_payload.ts";
import { IN_BROADCAST_LOG } from "../../../sessions/in_flight.ts";
import { BROADCAST_LOG } from "../../../contract.ts";
import type { Offset } from "../../../record.ts";
import { type SizedRow, storedSize } from "../connection/opening.ts";
import type { StoredChannels } from "../writes/stored_channels.ts";
import { iterate } from "../connection/statements.ts";

const MESSAGES_PER_REMOVAL = 1000;

const OLDEST = "SELECT offset, topic, message_id AS messageId, headers, " +
  "length(payload) AS payloadBytes FROM records WHERE channel = ? AND offset >= ? ORDER BY offset";

/**
 * Chooses the messages to delete when the database reaches its size limit. It chooses the oldest
 * broadcasts, except those in flight to a client. SQLite frees only whole pages. More bytes may
 * therefore have to be deleted than the new write needs.
 */
export class LogRoom {
  #inFlight: StatementSync;

  constructor(private readonly database: DatabaseSync, private readonly channels: StoredChannels) {
    this.#inFlight = database.prepare(
      `SELECT offset FROM session_inflight WHERE ${IN_BROADCAST_LOG} UNION ` +
        payloadsInFlightSql("CAST(payload AS TEXT)"),
    );
  }

  /** Messages in flight to a client are skipped, so the list can be empty. */
  candidates(bytes: number): Offset[] {
    const log = this.channels.named(BROADCAST_LOG);
    if (log === undefined || log.floor === log.next) return [];
    const inFlight = new Set(this.#inFlight.all().map((row) => row.offset as Offset));
    const offsets: Offset[] = [];
    let found = 0;
    const from = [log.name, log.floor];
    for (const row of iterate<SizedRow & { offset: Offset }>(this.database, OLDEST, from)) {
      const { offset } = row;
      if (inFlight.has(offset)) continue;
      offsets.push(offset);
      found += storedSize(row);
      if (found >= bytes || offsets.length === MESSAGES_PER_REMOVAL) break;
    }
    return offsets;
  }
}
