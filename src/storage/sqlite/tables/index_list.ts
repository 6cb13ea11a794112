import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { TableIndex } from "../../../config/ingest/table.ts";
import { pragma } from "../workers/connection/connection.ts";
import { cached } from "../workers/connection/statements.ts";

export function indexOn(table: string, { name, columns }: TableIndex): string {
  return `${quoted(name)} ON ${quoted(table)}(${columns.map(quoted).join(",")})`;
}

export interface StoredIndex extends TableIndex {
  /**
   * The position of the last descending column, or 0. A scan resumes among equal entries in ascending
   * order, so it cannot run along an earlier column.
   */
  readonly lastDescending: number;
}

/**
 * Returns the indexes of a table, including those that users created. Partial indexes and indexes
 * with an expression or a special collation are left out.
 */
export function storedIndexes(database: DatabaseSync, table: string): StoredIndex[] {
  return cached(
    database,
    "SELECT l.name, json_group_array(c.name ORDER BY c.seqno) AS columns, " +
      "max(c.seqno * c.desc) AS descending " +
      "FROM sqlite_schema s, pragma_index_list(s.name) l, pragma_index_xinfo(l.name) c " +
      "WHERE s.name = ? COLLATE NOCASE AND NOT l.partial AND c.key " +
      "GROUP BY l.name HAVING min(c.cid >= 0 AND c.coll = 'BINARY')",
  ).all(table).map(({ name, columns, descending }) => ({
    name: name as string,
    columns: JSON.parse(columns as string),
    lastDescending: Number(descending),
  }));
}

/** Runs `edit`, which may write to the table `sqlite_schema`, and then reads the schema again. */
export function editSchema(database: DatabaseSync, edit: () => void): void {
  // The runtime has this method, but its type declarations do not list it yet.
  const guarded = database as DatabaseSync & { enableDefensive(on: boolean): void };
  guarded.enableDefensive(false);
  try {
    pragma(database, "writable_schema=ON");
    edit();
  } finally {
    pragma(database, "writable_schema=RESET");
    guarded.enableDefensive(true);
  }
}

/** Returns the stored CREATE statement of a table that exists. */
export function tableSql(database: DatabaseSync, name: string): string {
  return cached(
    database,
    "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE",
  ).get(name)!.sql as string;
}

export function isInSchema(database: DatabaseSync, name: string): boolean {
  return cached(database, "SELECT 1 FROM sqlite_schema WHERE name = ? COLLATE NOCASE")
    .get(name) !== undefined;
}

/**
 * Thrown when an existing table, column or index conflicts with the configuration. The database
 * file is not damaged.
 */
export class Mismatch extends Error {
  /** @param advised true if the message also says what to do */
  constructor(message: string, readonly advised = false) {
    super(message);
  }
}
