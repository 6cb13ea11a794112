/** Lets an export read the sessions and counters of an older SQLite file without changing that file. */
import { DatabaseSync } from "node:sqlite";
import { arraysOf } from "../sqlite/workers/connection.ts";
import { schemaVersion, tableNames, upgradeSchema } from "../sqlite/workers/schema.ts";
import { atomically } from "../sqlite/workers/upgrade.ts";

/** These tables grow with the messages, so their rows are left in the file. */
const LARGE_TABLES = [
  "records",
  "latest_values",
  "queue_items",
  "held_publishes",
  "saguin_segments",
];

/**
 * Copies the small tables of `file` into a database in memory and runs the upgrade steps there, as a
 * start would run them on the file. A broker holds as much in memory. The caller closes the result.
 */
export function upgradedTables(file: DatabaseSync): DatabaseSync {
  const version = schemaVersion(file);
  const definitions = file.prepare(
    "SELECT sql FROM sqlite_schema WHERE tbl_name = ? AND " +
      "(type = 'table' OR type = 'index' AND name GLOB 'saguin_*') ORDER BY type DESC",
  );
  const copy = new DatabaseSync(":memory:");
  try {
    atomically(copy, () => {
      for (const table of tableNames(version)) {
        for (const { sql } of definitions.all(table)) copy.prepare(sql as string).run();
        if (!LARGE_TABLES.includes(table)) copyRows(file, copy, table);
      }
      upgradeSchema(copy, version, undefined);
    });
    return copy;
  } catch (error) {
    copy.close();
    throw error;
  }
}

function copyRows(from: DatabaseSync, into: DatabaseSync, table: string): void {
  const columns = from.prepare("SELECT name FROM pragma_table_info(?)").all(table);
  const insert = into.prepare(`INSERT INTO ${table} VALUES (${columns.map(() => "?")})`);
  const select = arraysOf(from, `SELECT * FROM ${table}`);
  select.setReadBigInts(true);
  for (const row of select.iterate()) insert.run(...row as unknown as string[]);
}
