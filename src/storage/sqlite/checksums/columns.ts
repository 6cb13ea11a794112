/**
 * The columns that hold checksums. They belong to no schema version, so that release 0.4.0 can open
 * the file again. It leaves them NULL, which means that a message is served unchecked.
 */
import type { DatabaseSync } from "node:sqlite";
import { ERASED_TOPIC } from "../../logs/erased.ts";
import { rewriteTables, withLastColumns } from "../tables/appended_columns.ts";

const COLUMNS = {
  records: ["checksum"],
  latest_values: ["checksum", "checksum_offset"],
  queue_items: ["checksum"],
  held_publishes: ["checksum"],
  // Release 0.4.0 could not insert into a table of bodies that has another column.
  amqp_msg: ["checksum", "body_checksum"],
  positions: ["checksum", "offset_copy"],
};

type GuardedTable = keyof typeof COLUMNS;
export type MessageTable = Exclude<GuardedTable, "positions">;

export const GUARDED_TABLES = Object.keys(COLUMNS) as GuardedTable[];
export const MESSAGE_TABLES = GUARDED_TABLES.filter((table) => table !== "positions");

/** An erased record keeps the checksum of the message that it was. */
export const RECORD_CHECKSUM =
  `iif(topic = '${ERASED_TOPIC}' AND length(payload) = 0, NULL, checksum)`;

/** Release 0.4.0 leaves the checksum in place when it replaces a value, but changes the offset. */
export const VALUE_CHECKSUM = "iif(checksum_offset = offset, checksum, NULL)";

/** Returns SQL for the checksum of the shared AMQP body with the given id. */
export function bodyChecksumOf(id: string): string {
  return `(SELECT body_checksum FROM amqp_msg WHERE body_id = ${id} LIMIT 1)`;
}

export function hasChecksums(database: DatabaseSync, table: string): boolean {
  const select = "SELECT 1 FROM pragma_table_info(?) WHERE name = 'checksum'";
  return Object.hasOwn(COLUMNS, table) && database.prepare(select).get(table) !== undefined;
}

/**
 * Adds the columns to those tables that lack them, in the caller's transaction. It changes only the
 * CREATE statements, because ALTER TABLE would read every row of a STRICT table.
 */
export function addChecksumColumns(
  database: DatabaseSync,
  tables: readonly GuardedTable[] = GUARDED_TABLES.filter((table) => table !== "amqp_msg"),
): void {
  const select = database.prepare(
    "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?",
  );
  const statements = tables.filter((table) => !hasChecksums(database, table)).flatMap((table) => {
    const sql = select.get(table)?.sql as string | undefined;
    const added = COLUMNS[table].map((column) => `${column} INTEGER`);
    return sql === undefined ? [] : { table, sql: withLastColumns(sql, added) };
  });
  rewriteTables(database, statements);
}
