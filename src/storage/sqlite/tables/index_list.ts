import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest_names.ts";
import type { TableIndex } from "../../../config/ingest_table.ts";

/** What follows CREATE INDEX. */
export function indexOn(table: string, { name, columns }: TableIndex): string {
  return `${quoted(name)} ON ${quoted(table)}(${columns.map(quoted).join(",")})`;
}

/** The indexes of a table that hold every row by plain columns, whoever made them. */
export function storedIndexes(database: DatabaseSync, table: string): TableIndex[] {
  return database.prepare(
    "SELECT l.name, json_group_array(c.name ORDER BY c.seqno) AS columns " +
      "FROM sqlite_schema s, pragma_index_list(s.name) l, pragma_index_xinfo(l.name) c " +
      "WHERE s.name = ? COLLATE NOCASE AND NOT l.partial AND c.key " +
      "GROUP BY l.name HAVING min(c.cid >= 0 AND c.coll = 'BINARY')",
  ).all(table).map(({ name, columns }) => ({
    name: name as string,
    columns: JSON.parse(columns as string),
  }));
}

export function isInSchema(database: DatabaseSync, name: string): boolean {
  return database.prepare("SELECT 1 FROM sqlite_schema WHERE name = ? COLLATE NOCASE")
    .get(name) !== undefined;
}

/** The schema stands in the way of the configuration; the file itself is sound. */
export class Mismatch extends Error {}
