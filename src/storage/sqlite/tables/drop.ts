import type { DatabaseSync } from "node:sqlite";
import { documentView, quoted } from "../../../config/ingest/names.ts";
import { dropScaffolds } from "./index_building.ts";

const ROWS_A_STEP = 1_000;

/**
 * Takes one step towards dropping a table that is not open, and returns true after the last. It
 * empties the tables first, because publishers would wait while DROP TABLE frees every page.
 */
export function dropTable(
  database: DatabaseSync,
  table: string,
  rollups: readonly string[],
): boolean {
  const run = (sql: string, ...values: string[]) => database.prepare(sql).run(...values).changes;
  const all = [table, ...rollups].map(quoted);
  for (const name of all) {
    const oldest = `SELECT _id FROM ${name} ORDER BY _id LIMIT ${ROWS_A_STEP}`;
    if (run(`DELETE FROM ${name} WHERE _id IN (${oldest})`) > 0) return false;
  }
  dropScaffolds(database, (index) => !index.startsWith(`${table}__`));
  run(`DROP VIEW IF EXISTS ${quoted(documentView(table))}`);
  for (const name of all) run(`DROP TABLE ${name}`);
  for (const name of rollups) run("DELETE FROM saguin_rollups WHERE name = ?", name);
  return true;
}
