/** Tests or fills in the checksums of whole tables, for a check, a salvage or a migration. */
import type { DatabaseSync, SQLOutputValue } from "node:sqlite";
import type { AmqpMessageRow } from "../../database/requests/amqp_messages.ts";
import { type MessageRow, PAYLOAD_COLUMN } from "../../database/requests/packing.ts";
import { iterate } from "../workers/connection/statements.ts";
import { columnsOfTable, hasTable } from "../workers/schema/upgrade.ts";
import { amqpChecksum, bodyChecksum, messageChecksum } from "./checksum.ts";
import {
  bodyChecksumOf,
  hasChecksums,
  MESSAGE_TABLES,
  type MessageTable,
  RECORD_CHECKSUM,
  VALUE_CHECKSUM,
} from "./columns.ts";
import {
  amqpRowPasses,
  bodyPasses,
  nameOfAmqpMessage,
  nameOfHold,
  nameOfMessage,
  nameOfValue,
  rowPasses,
} from "./rows.ts";
import {
  defineSessionTests,
  FAILED_FILTER,
  FAILED_WILL,
  nameOfSubscription,
  nameOfWill,
} from "./session_checksums.ts";
import { faultSql } from "../../damage/check/faults.ts";
import { USER_NOTES } from "../../notes/rows.ts";
import { positionChecksum } from "./positions.ts";
import { quoted } from "../../../config/ingest/names.ts";
import { SALVAGE_ADVICE } from "../errors/damage.ts";
import {
  columnNames,
  fieldsOfTable,
  fieldsToRead,
  isNullable,
  RECORD_FIELDS,
  type StoredField,
} from "../../database/columns/message_fields.ts";
import { messageColumns } from "../../database/columns/message_sql.ts";

const SUMMED_COLUMNS = columnNames(RECORD_FIELDS.filter((field) => field.inChecksum));

type FailureSql = (fields: readonly StoredField[]) => string;

/** Reads only what `rowPasses` tests, which is the checksum and the types of the texts. */
function fails(offset: string, checksum: string): FailureSql {
  return (fields) => {
    const tested = fields.filter((field) => field.inChecksum || isNullable(field));
    return `saguin_fails(channel, ${offset}, ${messageColumns(tested)}, ${checksum})`;
  };
}

const AMQP_FAILS = `saguin_amqp_fails(seq, exchange, rkey, props, body, body_id, checksum)
  OR body_id IN (SELECT id FROM saguin_amqp_body b
    WHERE saguin_body_fails(id, b.body, ${bodyChecksumOf("b.id")}))`;

const QUEUE_NAME = "(SELECT name FROM amqp_queue WHERE id = queue_id)";

/** For each table: the condition of a failed row, the two cells that name it, and their wording. */
const TESTS: Record<MessageTable, [FailureSql, string, string, typeof nameOfMessage]> = {
  records: [fails("offset", RECORD_CHECKSUM), "channel", "offset", nameOfMessage],
  latest_values: [fails("offset", VALUE_CHECKSUM), "channel", "topic", nameOfValue],
  queue_items: [fails("offset", "checksum"), "channel", "offset", nameOfMessage],
  held_publishes: [fails("0", "checksum"), "channel", "client", nameOfHold],
  amqp_msg: [() => AMQP_FAILS, QUEUE_NAME, "seq", nameOfAmqpMessage],
};

export interface FailedMessage {
  readonly table: MessageTable;
  readonly rowid: bigint;
  /** The channel or queue, and the message's offset or other key in it. */
  readonly owner: SQLOutputValue;
  readonly key: SQLOutputValue;
  readonly name: string;
}

/**
 * Reads every message, or only the users. It tests the tables and not their indexes, which SQLite can check
 * itself.
 */
export function* failedMessages(
  database: DatabaseSync,
  onlyUsers = false,
): Generator<FailedMessage> {
  defineTests(database);
  const tables = onlyUsers ? ["latest_values"] as const : MESSAGE_TABLES;
  for (const table of tables.filter((table) => hasChecksums(database, table))) {
    const [failureSql, ownerSql, keySql, nameOf] = TESTS[table];
    const fields = fieldsToRead(fieldsOfTable(table), columnsOfTable(database, table));
    const condition = (onlyUsers ? `channel = '${USER_NOTES}' AND ` : "") + failureSql(fields);
    const select = `SELECT rowid, ${ownerSql}, ${keySql} FROM ${table} WHERE ${condition}`;
    type Row = [bigint, SQLOutputValue, SQLOutputValue];
    for (const [rowid, owner, key] of iterate<Row>(database, select, [], "bigint arrays")) {
      yield { table, rowid, owner, key, name: nameOf(owner, key) };
    }
  }
}

/** Counts the messages, Wills and subscriptions that fail their checksums. */
export function countFailedChecksums(database: DatabaseSync): number {
  defineSessionTests(database);
  const ofSessions = [FAILED_WILL, FAILED_FILTER].filter(([table]) => hasTable(database, table))
    .map((fault) => database.prepare(faultSql(fault, "count(*) AS n")).get()!.n as number);
  return ofSessions.reduce((sum, count) => sum + count) +
    failedMessages(database).reduce((count) => count + 1, 0);
}

export function failureInMigration(name: string): Error {
  return new Error(`a message fails its checksum: ${name}; ${SALVAGE_ADVICE}`);
}

/** @throws Error, so that a migration passes on no garbled Will or filter as a sound one */
export function refuseFailedSessions(database: DatabaseSync): void {
  defineSessionTests(database);
  const failed = database.prepare(faultSql(FAILED_WILL, "client")).get();
  if (failed !== undefined) throw failureInMigration(nameOfWill(failed.client));
  if (!hasTable(database, "saguin_subscriptions")) return;
  const filter = database.prepare(faultSql(FAILED_FILTER, "client")).get();
  if (filter !== undefined) throw failureInMigration(nameOfSubscription(filter.client));
}

/**
 * Returns an INSERT without its verb, which stores `columns` and the checksum, if the table has
 * one. After the bodies of AMQP messages are inserted too, call `sumBodies`.
 */
export function insertWithChecksum(
  database: DatabaseSync,
  table: string,
  columns: readonly string[],
): string {
  const slot = (column: string) => `?${columns.indexOf(column) + 1}`;
  const slots = (...names: string[]) =>
    names.map((name) => columns.includes(name) ? slot(name) : "NULL");
  const cells = new Map(columns.map((column) => [column, slot(column)]));
  if (table === "amqp_msg") {
    define(database, "saguin_amqp_sum", amqpChecksum);
    const given = slots("seq", "exchange", "rkey", "props", "body", "body_id");
    cells.set("checksum", `saguin_amqp_sum(${given})`);
  } else if (table === "positions") {
    define(database, "saguin_position_sum", positionChecksum);
    const given = [slot("offset"), `CAST(${slot("last_seen")} AS TEXT)`, ...slots("beyond")];
    cells.set("checksum", `saguin_position_sum(${given})`).set("offset_copy", slot("offset"));
  } else if (hasChecksums(database, table)) {
    const offset = table === "held_publishes" ? "0" : slot("offset");
    cells.set(
      "checksum",
      checksumSql(database, [slot("channel"), offset, ...slots(...SUMMED_COLUMNS)]),
    );
  }
  const names = Array.from(cells.keys(), quoted);
  return `INTO ${quoted(table)} (${names}) VALUES (${[...cells.values()]})`;
}

/** Returns the assignments that give a stored value its checksum, also beside a new `payload`. */
export function valueChecksumSql(database: DatabaseSync, payload = "payload"): string {
  const cells = SUMMED_COLUMNS.map((column) =>
    column === "payload" ? payload : column === "only_for" ? "NULL" : column
  );
  return `checksum = ${
    checksumSql(database, ["channel", "offset", ...cells])
  }, checksum_offset = NULL`;
}

/** Damage can give a cell any type. Such a row gets a checksum that it fails. */
function checksumSql(database: DatabaseSync, cells: readonly string[]): string {
  define(database, "saguin_sum", (...cells: Parameters<typeof messageChecksum>) => {
    const [channel, , topic, id, headers, props, payload, onlyFor] = cells;
    const texts = [channel, topic, id, headers ?? "", props ?? "", onlyFor ?? ""];
    const isWhole = texts.every((text) => typeof text === "string") &&
      payload instanceof Uint8Array;
    return isWhole ? messageChecksum(...cells) : -1;
  });
  return `saguin_sum(${cells})`;
}

export function sumBodies(database: DatabaseSync): void {
  define(database, "saguin_body_sum", bodyChecksum);
  database.prepare(
    `WITH sums AS MATERIALIZED (SELECT id, saguin_body_sum(id, body) AS sum FROM saguin_amqp_body)
     UPDATE amqp_msg SET body_checksum = sum FROM sums WHERE body_id = id`,
  ).run();
}

function defineTests(database: DatabaseSync): void {
  define(database, "saguin_fails", (channel: unknown, ...row: MessageRow) => {
    // In such a row, a number would stand for a payload that was left out.
    const isWhole = typeof channel === "string" && typeof row[PAYLOAD_COLUMN] !== "number";
    return row.at(-1) !== null && !(isWhole && rowPasses(channel, row));
  });
  define(database, "saguin_amqp_fails", (...row: AmqpMessageRow) => !amqpRowPasses(row));
  define(
    database,
    "saguin_body_fails",
    (...cells: Parameters<typeof bodyPasses>) => !bodyPasses(...cells),
  );
}

const defined = new WeakMap<DatabaseSync, Set<string>>();

/** Integers arrive as BigInts first, because the runtime would throw at a garbled large one. */
function define(database: DatabaseSync, name: string, run: (...cells: never) => number | boolean) {
  const names = defined.get(database) ?? new Set();
  if (names.has(name)) return;
  defined.set(database, names.add(name));
  database.function(name, { varargs: true, useBigIntArguments: true }, (...cells) => {
    const plain = cells.map((cell) => typeof cell === "bigint" ? Number(cell) : cell);
    return BigInt(run(...plain as never));
  });
}
