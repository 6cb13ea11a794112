/** Finds the views and triggers of a user that further columns in a table could break. */
import type { DatabaseSync } from "node:sqlite";
import { hasWildcardFor } from "../../tables/held.ts";
import { cached } from "../workers/connection/statements.ts";

const WITH_STAR =
  "SELECT type, name, sql FROM sqlite_schema WHERE type IN ('view', 'trigger') AND instr(sql, '*')";

/** A trigger inserts, a compound has two sides, and `name(a, b) AS` lists its columns. */
const COUNTS_COLUMNS =
  /\b(INSERT|REPLACE\s+INTO|UNION|INTERSECT|EXCEPT)\b|\)\s*AS\s*(\(|SELECT\b|WITH\b)/i;

/** Returns the first one, such as "trigger copy". SQLite expands a `*` at each use. */
export function whatCountsColumns(database: DatabaseSync, table: string): string | undefined {
  const all = cached(database, WITH_STAR).all() as { type: string; name: string; sql: string }[];
  const widened = new Set([table]);
  for (const source of widened) {
    for (const { type, name, sql } of all.filter(({ sql }) => hasWildcardFor(sql, source))) {
      if (COUNTS_COLUMNS.test(sql)) return `${type} ${name}`;
      // A plain view just gains the columns, and passes them on.
      if (type === "view") widened.add(name);
    }
  }
}
