/** Finds out which of a user's views and triggers compile. It never runs them. */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import { errorText } from "../../../platform/log/log.ts";
import { SQLITE_ERROR, sqliteCode } from "../errors/result_codes.ts";
import { cached } from "../workers/connection/statements.ts";
import { DOCUMENT_SELECT } from "./column_sql.ts";
import { SCAFFOLD } from "./index_building.ts";

/** SQLite compiles the triggers of a table together, so they count as one object. */
const USER_OBJECTS = `SELECT type, tbl_name AS target, group_concat(name, ' or ') AS name,
    lower(group_concat(sql, ' ')) AS text
  FROM sqlite_schema WHERE type IN ('view', 'trigger')
    AND name <> 'saguin_release_body' AND name NOT GLOB '${SCAFFOLD}*' AND NOT instr(sql, ?)
  GROUP BY type, tbl_name COLLATE NOCASE`;

export interface UserObject {
  readonly type: "view" | "trigger";
  readonly name: string;
  /** The view itself, or what the trigger is on. */
  readonly target: string;
  /** Its SQL, in lower case. */
  readonly text: string;
}

/** A statement that makes SQLite compile an object. */
export interface ObjectUse {
  readonly object: UserObject;
  readonly sql: string;
}

export function userObjects(database: DatabaseSync): UserObject[] {
  return cached(database, USER_OBJECTS).all(DOCUMENT_SELECT) as unknown as UserObject[];
}

export function usesOf(database: DatabaseSync, object: UserObject): ObjectUse[] {
  const target = quoted(object.target);
  const statements = object.type === "view" ? [`SELECT * FROM ${target}`] : [
    `INSERT INTO ${target} DEFAULT VALUES`,
    `DELETE FROM ${target}`,
    ...updatedColumns(database, object).map((name) => `UPDATE ${target} SET ${name} = NULL`),
  ];
  // A view takes only the changes for which it has a trigger.
  return statements.filter((sql) => !errorOf(database, sql)?.endsWith("because it is a view"))
    .map((sql) => ({ object, sql }));
}

/** Each column is updated alone, so that a broken `UPDATE OF` trigger does not hide another. */
function updatedColumns(database: DatabaseSync, { target, text }: UserObject): string[] {
  if (errorOf(database, `SELECT * FROM ${quoted(target)}`) !== undefined) return [];
  return cached(database, "SELECT name FROM pragma_table_info(?)").all(target)
    .map(({ name }) => `${name}`)
    .filter((name, i) => i === 0 || text.includes(name.toLowerCase())).map(quoted);
}

/** Returns SQLite's error for each use that does not compile. */
export function failuresOf(
  database: DatabaseSync,
  uses: readonly ObjectUse[],
): Map<ObjectUse, string> {
  return new Map(uses.flatMap((use) => {
    const error = errorOf(database, use.sql);
    return error === undefined ? [] : [[use, error]];
  }));
}

/** Returns the objects that name one of `tables`, also by way of views. */
export function objectsOn(
  objects: readonly UserObject[],
  tables: readonly string[],
): Set<UserObject> {
  const names = new Set(tables.map((table) => table.toLowerCase()));
  const found = new Set<UserObject>();
  for (const name of names) {
    const word = new RegExp(`(?<!\\w)${RegExp.escape(name)}(?!\\w)`);
    for (const object of objects.filter(({ text }) => word.test(text))) {
      found.add(object);
      if (object.type === "view") names.add(object.name.toLowerCase());
    }
  }
  return found;
}

function errorOf(database: DatabaseSync, sql: string): string | undefined {
  try {
    database.prepare(sql);
  } catch (error) {
    if (sqliteCode(error) !== SQLITE_ERROR) throw error;
    return errorText(error);
  }
}
