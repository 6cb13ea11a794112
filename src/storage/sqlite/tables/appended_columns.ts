/**
 * Adds virtual columns to many tables in one step. SQLite reads the whole schema again after each
 * `ALTER TABLE`, so one statement for each column takes minutes for a few hundred tables.
 *
 * A virtual column takes no space in a row. It is therefore enough to change the table's stored
 * CREATE statement, as section 7 of https://sqlite.org/lang_altertable.html describes.
 */
import type { DatabaseSync } from "node:sqlite";
import { editSchema, tableSql } from "./index_list.ts";

/** SQLite's limit on the number of columns in one table. */
const MOST_COLUMNS = 2_000;

export interface NewColumns {
  readonly table: string;
  /** The table's stored CREATE statement. */
  readonly sql: string;
  readonly definitions: readonly string[];
}

/**
 * Returns true if column definitions can be written at the end of the CREATE statement `sql`. The
 * statement must end with one of the broker's columns, and not with a constraint or a comment.
 * @param columns the number of columns that the table will have
 */
export function canAppend(sql: string, columns: number): boolean {
  return columns <= MOST_COLUMNS &&
    /(, doc TEXT NOT NULL|\) VIRTUAL|saguin_mean NULL)\)$/.test(sql);
}

/** The caller manages the transaction. */
export function appendColumns(database: DatabaseSync, additions: readonly NewColumns[]): void {
  rewriteTables(
    database,
    additions.map(({ table, sql, definitions }) => ({
      table,
      sql: `${[sql.slice(0, -1), ...definitions].join(", ")})`,
    })),
  );
}

/**
 * Adds ordinary columns to tables whose CREATE statement ends with their primary key, in the caller's
 * transaction. ALTER TABLE would read every row of a STRICT table.
 * @param additions by table, such as `checksum INTEGER`. A column that exists is left out.
 */
export function addLastColumns(
  database: DatabaseSync,
  additions: Readonly<Record<string, readonly string[]>>,
): void {
  const find = database.prepare("SELECT 1 FROM pragma_table_info(?) WHERE name = ?");
  const statements = Object.entries(additions).flatMap(([table, definitions]) => {
    const missing = definitions.filter((each) => !find.get(table, each.split(" ")[0]));
    if (missing.length === 0) return [];
    const sql = tableSql(database, table);
    return { table, sql: sql.replace(/,\s*PRIMARY KEY \(/, `, ${missing.join(", ")}$&`) };
  });
  rewriteTables(database, statements);
}

/**
 * Overwrites the CREATE TABLE statements in `sqlite_schema`. A new statement may differ from the
 * old one only in its virtual columns, or in added last columns, which old rows read as their default.
 */
export function rewriteTables(
  database: DatabaseSync,
  statements: readonly Pick<NewColumns, "table" | "sql">[],
): void {
  if (statements.length === 0) return;
  editSchema(database, () => {
    const update = database.prepare(
      "UPDATE sqlite_schema SET sql = ? WHERE type = 'table' AND name = ? COLLATE NOCASE",
    );
    for (const { table, sql } of statements) update.run(sql, table);
  });
  // An ordinary schema change checks the new statements, and makes other connections read them.
  database.prepare('CREATE VIEW "saguin new columns" AS SELECT 1').run();
  database.prepare('DROP VIEW "saguin new columns"').run();
}
