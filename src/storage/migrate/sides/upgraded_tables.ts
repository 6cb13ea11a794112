/**
 * Upgrades tables of an older SQLite file in an in-memory copy. An export can then read the
 * sessions and channel offsets without changing the file.
 */
import type { DatabaseSync } from "node:sqlite";
import { iterate } from "../../sqlite/workers/connection/statements.ts";
import { schemaVersion, tableNames, upgradeSchema } from "../../sqlite/workers/schema/schema.ts";
import { atomically, columnsOfTable } from "../../sqlite/workers/schema/upgrade.ts";
import { openInMemory } from "../../sqlite/file/open_database.ts";

export const COUNTER_TABLES = ["channels", "positions"];

/** These include `positions`, which has each session's position. */
export const SESSION_TABLES = [
  ...COUNTER_TABLES,
  "sessions",
  "saguin_subscriptions",
  "session_inflight",
  "share_groups",
  "share_returned",
];

/** Only the rows of `tables` are copied. The caller must close the returned database. */
export function upgradedTables(file: DatabaseSync, tables: readonly string[]): DatabaseSync {
  const version = schemaVersion(file);
  const definitions = file.prepare(
    "SELECT sql FROM sqlite_schema WHERE tbl_name = ? AND " +
      "(type = 'table' OR type = 'index' AND name GLOB 'saguin_*') ORDER BY type DESC",
  );
  const copy = openInMemory();
  try {
    atomically(copy, () => {
      for (const table of tableNames(version)) {
        for (const { sql } of definitions.all(table)) copy.prepare(sql as string).run();
        if (tables.includes(table)) copyRows(file, copy, table);
      }
      upgradeSchema(copy, version, undefined);
    });
    return copy;
  } catch (error) {
    copy.close();
    throw error;
  }
}

export function copyRows(from: DatabaseSync, into: DatabaseSync, table: string): void {
  const columns = columnsOfTable(from, table);
  const insert = into.prepare(`INSERT INTO ${table} VALUES (${columns.map(() => "?")})`);
  const rows = iterate<string[]>(from, `SELECT * FROM ${table}`, [], "bigint arrays");
  for (const row of rows) insert.run(...row);
}
