/**
 * Looks for the damage that no later read would show, because it hides a row or garbles a table's
 * definition. It only reads, and only small tables, so that it does not delay a start. The records of
 * channels are left out, since their offsets show a loss.
 */
import type { DatabaseSync } from "node:sqlite";
import { FAULT, type Fault, faultSql, garbledArguments } from "../../../damage/check/faults.ts";
import { BROADCAST_LOG } from "../../../contract.ts";
import { sqliteCode } from "../../errors/result_codes.ts";
import { defineSessionTests, FAILED_FILTER } from "../../checksums/session_checksums.ts";
import { pauseBeforeSecondRead } from "../../errors/damage.ts";
import { AMQP_TABLES } from "../schema/amqp_schema.ts";
import { pragma, pragmaNumber } from "./connection.ts";
import { LOG_BYTES } from "../bookkeeping/missing_records.ts";
import {
  CHECKED_SCHEMA,
  createSchema,
  schemaVersion,
  ungarbledDefinition,
} from "../schema/schema.ts";
import { cached } from "./statements.ts";
import { openPart } from "../schema/upgrade.ts";
import { USER_NOTES } from "../../../notes/rows.ts";
import { openInMemory } from "../../file/open_database.ts";

/** This holds some thousand values, jobs or sessions, and an SD card reads it within a second. */
const SMALL_TABLE_BYTES = 1024 * 1024;
/** The table of records is checked only on a suspicion, so it may take longer. */
const SUSPECT_TABLE_BYTES = 64 * 1024 * 1024;

/** With any of these, a start would drop messages in silence, or fail for a misleading reason. */
const FAULTS: Readonly<Record<string, Fault>> = {
  "a channel is of no known type": FAULT.channelOfNoType,
  "a channel has a record below its floor": [
    "channels",
    "EXISTS (SELECT 1 FROM records WHERE channel = name AND offset = floor - 1)",
  ],
  "a session has no position": FAULT.sessionWithoutCursor,
  "a subscription has no session": FAULT.subscriptionOfNoSession,
  "a subscription fails its checksum": FAILED_FILTER,
  "a delivery in flight has no session": FAULT.inFlightOfNoSession,
  "an AMQP exchange is of no known type": FAULT.exchangeOfNoType,
  "an AMQP exchange has garbled arguments": garbledArguments("amqp_exchange"),
  "an AMQP queue has garbled arguments": garbledArguments("amqp_queue"),
  "an AMQP binding has garbled arguments": garbledArguments("amqp_bind"),
  "an AMQP message has no queue": FAULT.messageOfNoQueue,
  "an AMQP message has no body": FAULT.messageWithoutBody,
};

/** The check has found damage before anything was written. */
export class DamageAtStart extends Error {}

/** @throws DamageAtStart */
export function checkAtStart(database: DatabaseSync): void {
  if (schemaVersion(database) < CHECKED_SCHEMA) return;
  const [suspicion] = findings(database);
  if (suspicion === undefined) return;
  // SQLite's check gives a failed read as a finding, and such a failure may pass.
  pauseBeforeSecondRead();
  const [damage] = findings(database);
  if (damage !== undefined) throw new DamageAtStart(damage);
}

function* findings(database: DatabaseSync): Generator<string> {
  const stored = unlessFailing(() => definitionsIn(database));
  const own = ownDefinitions();
  for (const [name, sql] of stored ?? []) {
    if (ungarbledDefinition(sql, own.get(name))) yield `the definition of ${name} is garbled`;
  }
  const tables = [...own].filter(([, sql]) => sql.startsWith("CREATE TABLE")).map(([name]) => name);
  const small = tables.filter((table) =>
    table !== "records" && isReadableWithin(database, table, SMALL_TABLE_BYTES)
  );
  for (const table of small) yield* integrityOf(database, table);
  defineSessionTests(database);
  for (const [says, fault] of Object.entries(FAULTS)) {
    if (!small.includes(fault[0])) continue;
    if (unlessFailing(() => database.prepare(faultSql(fault, "1")).get())) yield says;
  }
  if (small.includes("share_groups") && unlessFailing(() => hasGarbledGroup(database))) {
    yield "the name of a shared subscription is garbled";
  }
  if (unlessFailing(() => mayHideUsers(database))) yield "the key of a value is garbled";
  if (mayMissBroadcasts(database) && isReadableWithin(database, "records", SUSPECT_TABLE_BYTES)) {
    yield* integrityOf(database, "records");
  }
}

function definitionsIn(database: DatabaseSync): Map<string, string> {
  const rows = database.prepare("SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL").all();
  return new Map(rows.map(({ name, sql }) => [`${name}`, `${sql}`]));
}

function ownDefinitions(): Map<string, string> {
  using database = openInMemory();
  createSchema(database, "", 0n);
  openPart(database, AMQP_TABLES);
  return definitionsIn(database);
}

/** A page that SQLite cannot read is left to whoever needs it. */
function isReadableWithin(database: DatabaseSync, table: string, bytes: number): boolean {
  const most = Math.ceil(bytes / pragmaNumber(database, "page_size"));
  const select = "SELECT count(*) BETWEEN 1 AND ?2 AND NOT max(pagetype = 'corrupted') AS yes " +
    "FROM (SELECT pagetype FROM dbstat WHERE name = ?1 LIMIT ?2 + 1)";
  return unlessFailing(() => cached(database, select).get(table, BigInt(most))!.yes) === 1;
}

/** SQLite compares the table with its indexes, and tests the order and the types of its rows. */
function integrityOf(database: DatabaseSync, table: string): string[] {
  const says = unlessFailing(() => pragma(database, `integrity_check(${table})`).integrity_check);
  if (says === undefined || says === "ok") return [];
  return [`table ${table} fails its check: ${`${says}`.replace(/^\*.*\n/, "").split("\n")[0]}`];
}

/**
 * An old file may hold a group whose last members left at the same moment. So a group without members
 * is damage only if a filter without a group differs from its name in one bit.
 */
function hasGarbledGroup(database: DatabaseSync): boolean {
  const bytesOf = (sql: string) =>
    database.prepare(sql).all().map(({ bytes }) => bytes as Uint8Array);
  const names = bytesOf(faultSql(FAULT.groupWithoutMember, "CAST(name AS BLOB) AS bytes"));
  return names.length > 0 && bytesOf(
    "SELECT DISTINCT CAST(filter AS BLOB) AS bytes FROM saguin_subscriptions " +
      "WHERE filter GLOB '$share/*' AND filter NOT IN (SELECT name FROM share_groups)",
  ).some((filter) => names.some((name) => differInOneBit(name, filter)));
}

function differInOneBit(one: Uint8Array, other: Uint8Array): boolean {
  const changes = one.map((byte, at) => byte ^ other[at]).filter((change) => change !== 0);
  return one.length === other.length && changes.length === 1 &&
    (changes[0] & changes[0] - 1) === 0;
}

/**
 * A user whom a garbled key hides would meet no checksum, and the name would be free for other logins. So
 * with users, the keys of all values are counted, however many they are. A start reads them anyway.
 */
function mayHideUsers(database: DatabaseSync): boolean {
  const select = `SELECT 1 FROM channels WHERE name = ?1 AND next > 1 AND (
    (SELECT count(*) FROM latest_values) <>
      (SELECT total((SELECT count(*) FROM latest_values WHERE channel = name)) FROM channels)
    OR EXISTS (SELECT 1 FROM (
      SELECT topic <= lag(topic) OVER () AS is_misplaced FROM latest_values WHERE channel = ?1
    ) WHERE is_misplaced))`;
  return database.prepare(select).get(USER_NOTES) !== undefined;
}

/** The broadcast log has gaps of its own, so only its count of bytes can hint at a hidden row. */
function mayMissBroadcasts(database: DatabaseSync): boolean {
  const select =
    `SELECT 1 FROM channels WHERE name = ?1 AND iif(bytes <= ?2, bytes <> (${LOG_BYTES}), 0)`;
  return unlessFailing(() => database.prepare(select).get(BROADCAST_LOG, SMALL_TABLE_BYTES)) !==
    undefined;
}

/** Whatever needs the same rows later meets the error of SQLite again, and reports it. */
function unlessFailing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (sqliteCode(error) === undefined) throw error;
  }
}
