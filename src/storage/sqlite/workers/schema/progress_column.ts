/**
 * A file gets the column `positions.filter_progress` with its first value. So a start needs no room for
 * it, and a site that never stores one keeps the tables of release 0.7.0.
 */
import type { DatabaseSync } from "node:sqlite";
import { PROGRESS_COLUMN } from "../../../database/columns/progress_column.ts";
import { rewriteTables, withLastColumns } from "../../tables/appended_columns.ts";
import { cached } from "../connection/statements.ts";
import { tableSql } from "../../tables/index_list.ts";
import { isGarbledDefinition } from "./schema.ts";

export function hasProgressColumn(database: DatabaseSync): boolean {
  const select = "SELECT 1 FROM pragma_table_info('positions') WHERE name = ?";
  return cached(database, select).get(PROGRESS_COLUMN) !== undefined;
}

/** Adds the column if it is missing, in the caller's transaction. */
export function addProgressColumn(database: DatabaseSync): void {
  if (hasProgressColumn(database)) return;
  rewriteTables(database, [{ table: "positions", sql: widenedDefinition(database) }]);
}

/**
 * Gives a new database the column if another file has it.
 * @param stored that file's CREATE statement, in which even the column's name may be garbled
 */
export function matchProgressColumn(database: DatabaseSync, stored: string | undefined): void {
  if (stored === undefined) return;
  if (
    stored.includes(PROGRESS_COLUMN) || isGarbledDefinition(stored, widenedDefinition(database))
  ) {
    addProgressColumn(database);
  }
}

function widenedDefinition(database: DatabaseSync): string {
  return withLastColumns(tableSql(database, "positions"), [`${PROGRESS_COLUMN} TEXT`]);
}
