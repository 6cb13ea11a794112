/**
 * A file gets the column `positions.filter_progress` with its first value. So a start needs no room for
 * it, and a site that never stores one keeps the tables of release 0.7.0.
 */
import type { DatabaseSync } from "node:sqlite";
import { PROGRESS_COLUMN } from "../../../database/columns/progress_column.ts";
import { rewriteTables, withLastColumns } from "../../tables/appended_columns.ts";
import { cached } from "../connection/statements.ts";

export function hasProgressColumn(database: DatabaseSync): boolean {
  const select = "SELECT 1 FROM pragma_table_info('positions') WHERE name = ?";
  return cached(database, select).get(PROGRESS_COLUMN) !== undefined;
}

/** Adds the column if it is missing, in the caller's transaction. */
export function addProgressColumn(database: DatabaseSync): void {
  if (hasProgressColumn(database)) return;
  const select = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = 'positions'";
  const sql = withProgressColumn(cached(database, select).get()!.sql as string);
  rewriteTables(database, [{ table: "positions", sql }]);
}

/** `sql` is the table's CREATE statement. */
export function withProgressColumn(sql: string): string {
  return withLastColumns(sql, [`${PROGRESS_COLUMN} TEXT`]);
}
