/**
 * Creates and updates rollups. Also records up to which source row each rollup is complete. The
 * caller manages the transaction.
 */
import type { DatabaseSync } from "node:sqlite";
import { quoted, timeIndex, topicIndex } from "../../../config/ingest/names.ts";
import { type IngestTable, type Rollup, typesOf } from "../../../config/ingest/table.ts";
import type { BucketSpan, RollupChange, RollupState } from "../../contract/ingest.ts";
import { BUCKET, ChangedRows, figureColumns } from "../../tables/figures.ts";
import { heldColumn, heldValues } from "../../tables/held.ts";
import {
  definitionAfter,
  definitionOf,
  lackingHeld,
  redefine,
  stateOf,
} from "../../tables/rollup_definition.ts";
import { appendColumns, canAppend, type NewColumns } from "./appended_columns.ts";
import { storedType } from "./column_sql.ts";
import { indexOn, isInSchema, Mismatch, tableSql } from "./index_list.ts";
import { storedTypes } from "./row_sql.ts";
import { userObjects } from "./user_objects.ts";
import { arraysOf, cached } from "../workers/connection/statements.ts";

/** Returns true if the rollup is new. Throws if it exists, and differs in more than its values. */
export function createRollup(database: DatabaseSync, table: IngestTable, rollup: Rollup): boolean {
  const { name, by, values } = rollup;
  const run = (sql: string, ...bound: string[]) => database.prepare(sql).run(...bound);
  run(
    "CREATE TABLE IF NOT EXISTS saguin_rollups(name TEXT PRIMARY KEY COLLATE NOCASE, " +
      "definition TEXT NOT NULL, up_to INTEGER NOT NULL, since INTEGER) WITHOUT ROWID",
  );
  if (isInSchema(database, name)) {
    changeValues(database, table, rollup);
    // An ingest table that was dropped and created again starts its row ids at 1.
    run(
      "UPDATE saguin_rollups SET up_to = 0 WHERE name = ? AND up_to > " +
        "coalesce((SELECT seq FROM sqlite_sequence WHERE name = ? COLLATE NOCASE), 0)",
      name,
      table.name,
    );
    return false;
  }
  const types = typesOf(table);
  const columns = [
    ...by.map((column) => `${quoted(column)} ${storedType(types.get(column)!)}`),
    ...columnsOfValues(values),
    // If a user has views or triggers, `addHeldColumns` tries them with these columns first.
    ...userObjects(database).length > 0 ? [] : heldValues(by, values).map(heldSql),
  ];
  run(
    `CREATE TABLE ${quoted(name)}(_id INTEGER PRIMARY KEY, ${BUCKET} INTEGER NOT NULL, ${
      columns.join(", ")
    })`,
  );
  run(`CREATE INDEX ${indexOn(name, { name: timeIndex(name), columns: [BUCKET] })}`);
  if (by.length > 0) {
    run(`CREATE INDEX ${indexOn(name, { name: topicIndex(name), columns: [...by, BUCKET] })}`);
  }
  run("DELETE FROM saguin_rollups WHERE name = ?", name);
  run("INSERT INTO saguin_rollups VALUES (?, ?, 0, NULL)", name, definitionOf(table.name, rollup));
  return true;
}

function columnsOfValues(values: readonly string[]): string[] {
  return [
    ...figureColumns(values).map(({ name, whole }) =>
      `${quoted(name)} ${whole ? "INTEGER" : "REAL"}`
    ),
    ...values.map((value) => {
      const [avg, sum, count] = ["avg", "sum", "count"].map((of) => quoted(`${value}_${of}`));
      return `${avg} REAL GENERATED ALWAYS AS (${sum} / ${count}) VIRTUAL`;
    }),
  ];
}

/** The constraint forbids nothing. Its name tells the broker's column from a user's. */
const HELD_TYPE = "REAL CONSTRAINT saguin_mean NULL";
const OWN_HELD = new RegExp(`"([^"]+)" ${HELD_TYPE}`, "g");

function heldSql(value: string): string {
  return `${quoted(heldColumn(value))} ${HELD_TYPE}`;
}

export function ownHeldColumns(database: DatabaseSync, table: string): string[] {
  const sql = isInSchema(database, table) ? tableSql(database, table) : "";
  return Array.from(sql.matchAll(OWN_HELD), ([, name]) => name);
}

/** Returns the columns for the mean over time that a rollup lacks, unless their names are taken. */
export function missingHeldColumns(database: DatabaseSync, table: string): NewColumns[] {
  const there = [...storedTypes(database, table).keys()];
  const definitions = lackingHeld(storedDefinition(database, table)!, there).map(heldSql);
  return definitions.length === 0 ? [] : [{ table, sql: tableSql(database, table), definitions }];
}

function changeValues(database: DatabaseSync, table: IngestTable, rollup: Rollup): void {
  const { name } = rollup;
  const stored = storedDefinition(database, name);
  if (stored === undefined) throw new Mismatch("it is no rollup");
  if (stored === definitionOf(table.name, rollup)) return;
  const taken = database.prepare("SELECT name FROM saguin_rollups").all();
  const next = redefine(stored, table, rollup, taken.map(({ name }) => name as string));
  if (typeof next === "string") throw new Mismatch(next, true);
  if (next.added.length > 0) addValues(database, name, next.added);
  database.prepare("UPDATE saguin_rollups SET definition = ? WHERE name = ?").run(next.text, name);
}

function addValues(database: DatabaseSync, table: string, values: readonly string[]): void {
  const definitions = columnsOfValues(values)
    .map((column) => column.endsWith('_count" INTEGER') ? `${column} DEFAULT 0` : column);
  const sql = tableSql(database, table);
  const there = [...storedTypes(database, table).keys()];
  // Only ALTER TABLE gives a clear error for a name that is taken.
  const names = there.map((name) => `${quoted(name).toLowerCase()} `);
  const isTaken = (column: string) => names.some((name) => column.toLowerCase().startsWith(name));
  if (canAppend(sql, there.length + definitions.length) && !definitions.some(isTaken)) {
    return appendColumns(database, [{ table, sql, definitions }]);
  }
  for (const column of definitions) {
    database.prepare(`ALTER TABLE ${quoted(table)} ADD COLUMN ${column}`).run();
  }
}

function storedDefinition(database: DatabaseSync, name: string): string | undefined {
  return cached(database, "SELECT definition FROM saguin_rollups WHERE name = ?").get(name)
    ?.definition as string | undefined;
}

export function lastIds(database: DatabaseSync, tables: readonly string[]): number[] {
  const sql = "SELECT json_group_object(lower(name), seq) AS ids FROM sqlite_sequence";
  const ids = new Map<string, number>(
    Object.entries(JSON.parse(cached(database, sql).get()!.ids as string)),
  );
  // A table that an operator has created may have no sequence.
  const highest = (table: string) =>
    Number(cached(database, `SELECT max(_id) AS id FROM ${quoted(table)}`).get()!.id);
  return tables.map((table) => ids.get(table.toLowerCase()) ?? highest(table));
}

export function rollupState(database: DatabaseSync, name: string): RollupState {
  const row = cached(database, "SELECT * FROM saguin_rollups WHERE name = ?").get(name)!;
  return stateOf(
    row.definition as string,
    ownHeldColumns(database, name),
    row.up_to as number,
    row.since as number | null,
  );
}

/** Changes one rollup. It keeps its statements, since many rollups would overflow the shared cache. */
export class RollupRows {
  #prepared: ReturnType<typeof statementsOf> | undefined;

  constructor(private readonly database: DatabaseSync, private readonly rollup: Rollup) {}

  change(change: RollupChange): BucketSpan | undefined {
    const { database, rollup: { name } } = this;
    const { state } = change;
    const estimated = this.#writeRows(change);
    const definition = definitionAfter(storedDefinition(database, name)!, change);
    cached(
      database,
      "UPDATE saguin_rollups SET up_to = ?, since = ?, definition = ? WHERE name = ?",
    )
      .get(state.upTo, state.since ?? null, definition, name);
    return estimated;
  }

  #writeRows(change: RollupChange): BucketSpan | undefined {
    const { database, rollup } = this;
    const changed = new ChangedRows(rollup.values, change);
    const { columns } = changed.layout;
    if (this.#prepared?.key !== `${columns}`) {
      this.#prepared = statementsOf(database, rollup, columns);
    }
    const { find, insert, update } = this.#prepared;
    for (const row of change.rows) {
      const { bucket, group } = row;
      const [id, ...stored] = find.get(bucket, ...group) as unknown as number[] | undefined ?? [];
      const cells = changed.cellsOf(row, stored);
      if (cells === undefined) {
        cached(database, `DELETE FROM ${quoted(rollup.name)} WHERE _id = ?`).run(id ?? null);
      } else if (id === undefined) insert.get(bucket, ...group, ...cells);
      else update.get(...cells, id);
    }
    return changed.estimated;
  }
}

function statementsOf(database: DatabaseSync, { name, by }: Rollup, changed: readonly string[]) {
  const table = quoted(name);
  const keys = [BUCKET, ...by].map(quoted);
  const columns = changed.map(quoted);
  const all = [...keys, ...columns];
  const isRow = keys.map((key) => `${key} IS ?`).join(" AND ");
  return {
    key: `${changed}`,
    find: arraysOf(database, `SELECT _id, ${columns} FROM ${table} WHERE ${isRow}`),
    insert: database.prepare(`INSERT INTO ${table}(${all}) VALUES (${all.map(() => "?")})`),
    update: database.prepare(
      `UPDATE ${table} SET ${columns.map((column) => `${column} = ?`)} WHERE _id = ?`,
    ),
  };
}
