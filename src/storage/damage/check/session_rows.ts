import type { DatabaseSync, SQLInputValue } from "node:sqlite";
import { BROADCAST_LOG } from "../../contract.ts";
import type { Offset } from "../../record.ts";
import type { CheckedLog } from "./entries.ts";
import {
  defineSessionTests,
  FAILED_FILTER,
  FAILED_WILL,
} from "../../sqlite/checksums/session_checksums.ts";
import { hasTable } from "../../sqlite/workers/schema/upgrade.ts";
import { FAULT, faultSql } from "./faults.ts";
import { CheckFindings, type CheckReport } from "./report.ts";
import { checkReference, referenceIn, referencesSql } from "./shared_payloads.ts";
import { IN_BROADCAST_LOG, readOrigin } from "../../sessions/in_flight.ts";
import { parseLogin } from "../../sessions/login_text.ts";
import { schemaVersion } from "../../sqlite/workers/schema/schema.ts";
import { checkedRows } from "./each_row.ts";

const WINDOW_MAX = 65_535;

const FILTERS = "SELECT client, filter, json_valid(options) AS readable " +
  "FROM saguin_subscriptions JOIN sessions USING (client)";

/**
 * The SQL query for each session's topic filters in schema version 20. That version stores all
 * subscriptions of a session in one JSON column.
 */
const FILTERS_OF_20 =
  "SELECT client, value ->> 'filter' AS filter, json_valid(subscriptions) AS readable " +
  "FROM sessions, json_each(CASE WHEN json_valid(subscriptions) THEN subscriptions ELSE '[{}]' END)";

/**
 * Checks that the tables of MQTT sessions and shared subscriptions are consistent. They must also
 * agree with the broadcast log.
 *
 * @param log that log, or undefined if this database does not contain it
 * @return the number of sessions
 */
export function checkSessionRows(
  database: DatabaseSync,
  log: CheckedLog | undefined,
  report: CheckReport,
  checksums: boolean,
): number {
  const next = log?.next;
  const sessions = new CheckFindings(report, "sessions");
  const groups = new CheckFindings(report, "shared groups");
  const each = (sql: string, found: (row: Record<string, unknown>) => void) => {
    const values: SQLInputValue[] = sql.includes("?1") ? [BROADCAST_LOG] : [];
    for (const row of checkedRows(database, sql, values)) found(row);
  };
  const filters = hasTable(database, "saguin_subscriptions") ? FILTERS : FILTERS_OF_20;
  each(
    `SELECT DISTINCT client FROM (${filters}) WHERE NOT readable`,
    ({ client }) => sessions.add("have damaged subscriptions", `${client}`),
  );
  let count = 0;
  each(
    "SELECT client, window, will IS NULL OR json_valid(will) AS readableWill FROM sessions",
    ({ client, window, readableWill }) => {
      count++;
      if (!readableWill) sessions.add("have a damaged Will", `${client}`);
      if ((window as number) < 1 || (window as number) > WINDOW_MAX) {
        sessions.add("have an impossible window", `${client}, ${window}`);
      }
    },
  );
  if (schemaVersion(database) > 20) {
    each(
      faultSql(FAULT.subscriptionOfNoSession, "DISTINCT client"),
      ({ client }) => sessions.add("have left subscriptions", `${client}`),
    );
    if (checksums) {
      defineSessionTests(database);
      each(
        `${faultSql(FAILED_WILL, "client")} AND json_valid(will)`,
        ({ client }) => sessions.add("have a Will that fails its checksum", `${client}`),
      );
      each(
        `${faultSql(FAILED_FILTER, "client")} AND json_valid(options)`,
        ({ client }) => sessions.add("have a subscription that fails its checksum", `${client}`),
      );
    }
    each("SELECT client, login FROM sessions WHERE login IS NOT NULL", ({ client, login }) => {
      if (parseLogin(`${login}`) === undefined) sessions.add("have a damaged login", `${client}`);
    });
  }
  each(
    faultSql(FAULT.sessionWithoutCursor, "client"),
    ({ client }) => sessions.add("have no cursor in the broadcast log", `${client}`),
  );
  each(
    faultSql(FAULT.cursorOfNoSession, "reader"),
    ({ reader }) => sessions.add("have left a cursor in the broadcast log", `${reader}`),
  );
  each(
    faultSql(FAULT.inFlightOfNoSession, "client, packet"),
    ({ client, packet }) => sessions.add("have left messages in flight", `${packet} of ${client}`),
  );
  each(
    "SELECT client, window, count(*) AS used FROM session_inflight JOIN sessions USING (client) " +
      "GROUP BY client HAVING used > window",
    ({ client, window, used }) =>
      sessions.add("have more in flight than their window", `${client}, ${used} of ${window}`),
  );
  each(
    "SELECT client, packet, session_inflight.offset AS offset, qos, state, share_group, " +
      "positions.offset AS cursor, EXISTS (SELECT 1 FROM records WHERE channel = ?1 " +
      "AND records.offset = session_inflight.offset) AS held FROM session_inflight " +
      "LEFT JOIN positions ON channel = ?1 AND reader = 'mqtt:' || client",
    (row) => checkInFlight(row as unknown as CheckedInFlightRow, log, sessions),
  );
  // A session gets a message once for its own filters, and once more through each group.
  each(
    `SELECT client, offset FROM session_inflight WHERE ${IN_BROADCAST_LOG} ` +
      "GROUP BY client, offset, share_group HAVING count(*) > 1",
    ({ client, offset }) =>
      sessions.add("have a message in flight twice", `${offset} of ${client}`),
  );
  each("SELECT name, cursor FROM share_groups", ({ name, cursor }) => {
    if ((cursor as number) < 1 || (cursor as number) > (next ?? 1)) {
      groups.add("have a cursor past the broadcast log", `${name} at ${cursor}`);
    }
  });
  each(
    `SELECT name FROM share_groups WHERE name NOT IN (SELECT filter FROM (${filters}) WHERE readable)`,
    ({ name }) => groups.add("have no member", `${name}`),
  );
  each(
    "SELECT share_group, offset FROM share_returned",
    ({ share_group, offset }) => {
      if ((offset as number) < 1 || (offset as number) >= (next ?? 1)) {
        groups.add("were returned what never was in the log", `${offset} to ${share_group}`);
      }
    },
  );
  each(
    "SELECT share_group, offset FROM share_returned " +
      "WHERE share_group NOT IN (SELECT name FROM share_groups)",
    ({ share_group, offset }) =>
      groups.add("that are gone were returned messages", `${offset} to ${share_group}`),
  );
  const references = new CheckFindings(report, `channel ${BROADCAST_LOG}`);
  each(
    referencesSql("CAST(r.payload AS TEXT)", "CAST(CAST(r.payload AS TEXT) AS INTEGER)"),
    (row) => checkReference(referenceIn(Object.values(row)), log?.tampered === true, references),
  );
  references.end();
  sessions.end();
  groups.end();
  return count;
}

interface CheckedInFlightRow {
  readonly client: string;
  readonly packet: number;
  readonly offset: Offset;
  readonly qos: number;
  readonly state: string;
  readonly share_group: string | null;
  readonly cursor: Offset | null;
  readonly held: 0 | 1;
}

function checkInFlight(
  row: CheckedInFlightRow,
  log: CheckedLog | undefined,
  sessions: CheckFindings,
): void {
  const { client, packet, offset, qos, state, cursor } = row;
  const which = `packet ${packet} of ${client}, offset ${offset}`;
  if (packet < 1 || packet > 65_535 || (qos !== 1 && qos !== 2)) {
    sessions.add("have an impossible message in flight", `${which}, QoS ${qos}`);
  }
  if (state !== "sent" && state !== "received") {
    sessions.add("have a message in flight in no known state", `${which}, ${state}`);
  }
  // Skip records of channels. The channel may be in another provider, and the broker ends the
  // delivery at startup if the record is gone.
  if (readOrigin(row.share_group ?? "").channel !== undefined) return;
  if (log === undefined || offset >= log.next) {
    sessions.add(
      "have in flight what the log never held",
      `${which}, log's next ${log?.next ?? "none"}`,
    );
  } else if (row.held === 0) {
    if (log.tampered) sessions.add("have in flight what the log no longer holds", which);
    return;
  }
  // A message from a shared group follows the group's cursor, so it may be below the session's
  // cursor.
  if (cursor !== null && row.share_group === null && offset < cursor) {
    sessions.add("have in flight what they acknowledged", `${which}, cursor ${cursor}`);
  }
}
