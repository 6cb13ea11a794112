/** Reads the stored sessions and shared subscription groups, at startup and for an export. */
import type { DatabaseSync } from "node:sqlite";
import { BROADCAST_LOG, type GroupImage, type SessionPage } from "../../../contract.ts";
import type { LoadedSessions } from "../../../database/requests/messages.ts";
import {
  exact,
  inFlightOf,
  type SelectedRow,
  sessionOf,
} from "../../../database/columns/row_mappers.ts";
import type { Offset } from "../../../record.ts";
import { SubscriptionRows } from "../writes/subscription_rows.ts";
import { reportFailedChecksum } from "../../checksums/rows.ts";
import { nameOfWill, willPasses } from "../../checksums/session_checksums.ts";
import { BrokenInvariant } from "../../errors/damage.ts";
import { cached, iterate } from "../connection/statements.ts";

const WILL = 4;
const WILL_DUE = 5;

/** A session that has no stored read position is invalid, and is left out. */
export function storedSessions(
  database: DatabaseSync,
  subscriptions = new SubscriptionRows(database),
  page?: SessionPage,
): LoadedSessions {
  try {
    return {
      sessions: sessionsOf(database, subscriptions, page),
      groups: page?.after === undefined ? groupsOf(database) : [],
    };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new BrokenInvariant(`a stored session is damaged: ${error.message}`);
  }
}

function sessionsOf(
  database: DatabaseSync,
  subscriptions: SubscriptionRows,
  page: SessionPage | undefined,
): LoadedSessions["sessions"] {
  const inFlight = cached(
    database,
    "SELECT packet, offset, qos, state, share_group FROM session_inflight WHERE client = ? " +
      "ORDER BY offset, packet",
    "arrays",
  );
  const rows = iterate<SelectedRow>(
    database,
    "SELECT client, sessions.expiry AS expiry, away_since, window, will, " +
      "will_due, login, offset, beyond FROM sessions CROSS JOIN positions " +
      "ON channel = ? AND reader = 'mqtt:' || client WHERE client > ? ORDER BY client LIMIT ?",
    [BROADCAST_LOG, page?.after ?? "", page?.most ?? -1],
    "bigint arrays",
  );
  return Array.from(rows, (row) => {
    const sent = inFlight.all(row[0]) as unknown as SelectedRow[];
    return sessionOf(withoutFailedWill(row), subscriptions.of(row[0]), sent.map(inFlightOf));
  });
}

function withoutFailedWill(row: SelectedRow): SelectedRow {
  if (row[WILL] === null || willPasses(row[WILL])) return row;
  reportFailedChecksum(nameOfWill(row[0]));
  return row.with(WILL, null).with(WILL_DUE, 0n);
}

function groupsOf(database: DatabaseSync): GroupImage[] {
  const returned = new Map<string, Offset[]>();
  const rows = iterate(
    database,
    "SELECT share_group, offset FROM share_returned ORDER BY share_group, offset",
  );
  for (const row of rows) {
    const name = row.share_group as string;
    const list = returned.getOrInsert(name, []);
    list.push(exact(row.offset));
  }
  const groups = cached(database, "SELECT name, cursor FROM share_groups ORDER BY name");
  return groups.all().map((row) => ({
    name: row.name as string,
    cursor: exact(row.cursor),
    returned: returned.get(row.name as string) ?? [],
  }));
}
