import type { DatabaseSync } from "node:sqlite";
import { documentView, quoted, timeIndex, topicIndex } from "../../../config/ingest/names.ts";
import { SQLITE_ERROR, sqliteCode } from "../errors/result_codes.ts";
import {
  columnsOf,
  indexesOf,
  type IngestTable,
  type TableIndex,
} from "../../../config/ingest/table.ts";
import { atomically } from "../workers/schema/upgrade.ts";
import { appendColumns, canAppend, type NewColumns } from "./appended_columns.ts";
import { definitionOf, DOCUMENT_SELECT, indexedColumns, isMadeHere } from "./column_sql.ts";
import { upgradeColumns } from "./column_upgrade.ts";
import { addHeldColumns } from "./held_columns.ts";
import { dropScaffolds } from "./index_building.ts";
import { indexOn, isInSchema, Mismatch, storedIndexes, tableSql } from "./index_list.ts";
import { releasedDefinition } from "./released_columns.ts";
import { createRollup } from "./rollup_rows.ts";
import type { Say } from "../messaging/file_messages.ts";
import { cached } from "../workers/connection/statements.ts";

/** For a table with more rows, a new index is built in the background after the start. */
const INDEXED_AT_ONCE = 10_000;

/**
 * Creates or alters the SQL tables that store published messages, so that they match the
 * configuration. All changes are one transaction.
 *
 * Columns and indexes that the broker created are dropped if they are no longer configured. Those
 * that users added are kept.
 *
 * Every payload must be storable, whatever it contains. So the tables are not STRICT, and payload
 * columns are never NOT NULL or UNIQUE.
 *
 * @param changed those of the configured `tables` to look at
 * @throws Error if an existing table conflicts with the configuration. The caller adds the database
 *   path to the message.
 */
export function createIngestTables(
  database: DatabaseSync,
  tables: readonly IngestTable[],
  changed = tables,
  say: Say = () => {},
): void {
  const created = new Set<string>();
  atomically(database, () => {
    const wanted = tables.flatMap(indexesOf).map(({ name }) => name);
    dropScaffolds(database, (index) => wanted.includes(index));
    upgradeColumns(database, changed);
    const makers = changed.map((table) => new TableMaker(database, table));
    const additions = makers.flatMap((maker) => making(maker.table.name, () => maker.prepare()));
    appendColumns(database, additions);
    for (const maker of makers) {
      const { table } = maker;
      making(table.name, () => maker.finish());
      for (const rollup of table.rollups ?? []) {
        if (making(rollup.name, () => createRollup(database, table, rollup))) {
          created.add(rollup.name);
        }
      }
    }
  });
  addHeldColumns(database, changed, created, say);
}

/** Returns the tables of which somebody has dropped a part that the broker makes. */
export function incompleteTables(
  database: DatabaseSync,
  tables: readonly IngestTable[],
): IngestTable[] {
  const { names } = cached(database, "SELECT json_group_array(name) AS names FROM sqlite_schema")
    .get()!;
  const stored = new Set(JSON.parse(`${names}`.toLowerCase()));
  return tables.filter(({ name, rollups = [] }) =>
    [name, topicIndex(name), timeIndex(name), documentView(name), ...rollups.map((it) => it.name)]
      .some((part) => !stored.has(part.toLowerCase()))
  );
}

function making<T>(table: string, make: () => T): T {
  try {
    return make();
  } catch (error) {
    if (!isMismatch(error)) throw error;
    const advice = error instanceof Mismatch && error.advised
      ? ""
      : "; name another table in ingest.routes, or put this one out of the way";
    throw new Error(
      `table "${table}" is not what ingest makes of it: ${(error as Error).message}${advice}`,
      { cause: error },
    );
  }
}

/**
 * While tables are being created or altered, SQLite's generic error code means a conflict with the
 * existing schema, and not a damaged file.
 */
function isMismatch(error: unknown): boolean {
  return error instanceof Mismatch || sqliteCode(error) === SQLITE_ERROR;
}

/** The `hidden` value by which `PRAGMA table_xinfo` marks a virtual generated column. */
const VIRTUAL = 2;

class TableMaker {
  readonly #name: string;
  readonly #columns: Map<string, string>;
  readonly #indexes: readonly TableIndex[];

  constructor(private readonly database: DatabaseSync, readonly table: IngestTable) {
    this.#name = table.name;
    const indexed = indexedColumns(table);
    this.#columns = new Map(
      columnsOf(table).map((each) => [each.name, definitionOf(each, indexed.has(each.name))]),
    );
    this.#indexes = indexesOf(table);
  }

  /**
   * Creates the table if it is missing, and drops its outdated columns and indexes. Returns the
   * columns that the caller must add before it calls `finish`.
   */
  prepare(): NewColumns[] {
    const { database } = this;
    const name = this.#name;
    const table = quoted(name);
    this.#run(
      `CREATE TABLE IF NOT EXISTS ${table}(_id INTEGER PRIMARY KEY AUTOINCREMENT, ` +
        "_topic TEXT NOT NULL, _received_at INTEGER NOT NULL, _message_id TEXT, " +
        `${["doc TEXT NOT NULL", ...this.#columns.values()].join(", ")})`,
    );
    // If an existing table lacks the broker's columns, fail at startup and not at the first
    // publish.
    database.prepare(`SELECT _id, _topic, _received_at, _message_id, doc FROM ${table} LIMIT 0`)
      .all();
    this.#index(topicIndex(name), `${quoted(topicIndex(name))} ON ${table}(_topic,_received_at)`);
    this.#index(timeIndex(name), `${quoted(timeIndex(name))} ON ${table}(_received_at)`);
    this.#keepIndexedDefinitions();
    this.#keepWhatOthersUse();
    this.#dropIndexes();
    this.#dropColumns();
    return this.#missingColumns();
  }

  finish(): void {
    const { database } = this;
    const name = this.#name;
    const table = quoted(name);
    const isSmall =
      database.prepare(`SELECT 1 FROM ${table} LIMIT 1 OFFSET ${INDEXED_AT_ONCE}`).get() ===
      undefined;
    for (const index of this.#indexes) {
      if (isSmall || isInSchema(database, index.name)) {
        this.#index(index.name, indexOn(name, index));
      }
    }
    this.#run(
      `CREATE VIEW IF NOT EXISTS ${quoted(documentView(name))} AS ${DOCUMENT_SELECT} ${table}`,
    );
  }

  #missingColumns(): NewColumns[] {
    const there = new Set(this.#tableColumns().map(({ name }) => name.toLowerCase()));
    const sql = this.#tableSql();
    const definitions: string[] = [];
    for (const [name, definition] of this.#columns) {
      if (!there.has(name.toLowerCase())) definitions.push(definition);
      else if (!sql.includes(definition)) {
        throw new Mismatch(`its column ${name} is somebody else's`);
      }
    }
    if (definitions.length === 0) return [];
    if (canAppend(sql, there.size + definitions.length)) {
      return [{ table: this.#name, sql, definitions }];
    }
    for (const each of definitions) {
      this.#run(`ALTER TABLE ${quoted(this.#name)} ADD COLUMN ${each}`);
    }
    return [];
  }

  #index(name: string, statement: string): void {
    this.#run(`CREATE INDEX IF NOT EXISTS ${statement}`);
    const { sql } = this.database.prepare(
      "SELECT sql FROM sqlite_schema WHERE type = 'index' AND name = ? COLLATE NOCASE",
    ).get(name) as { sql: string };
    if (sql !== `CREATE INDEX ${statement}`) {
      throw new Mismatch(`an index ${name} is there that is somebody else's`);
    }
  }

  /**
   * Keeps a column's existing SQL definition when the column's index is removed from the
   * configuration. Columns with and without an index have different definitions, so the column
   * would otherwise be recreated.
   */
  #keepIndexedDefinitions(): void {
    const sql = this.#tableSql();
    for (const column of columnsOf(this.table)) {
      const definition = definitionOf(column, true);
      if (sql.includes(definition)) this.#columns.set(column.name, definition);
    }
  }

  /**
   * Excludes a numeric column from the upgrade if a user's view or index depends on the column.
   *
   * Early releases of the broker created numeric columns without a type check. The upgrade adds the
   * check by dropping the column and creating it again. But SQLite cannot drop a column that is in
   * use, so such a column keeps its old definition.
   */
  #keepWhatOthersUse(): void {
    const sql = this.#tableSql();
    for (const column of columnsOf(this.table)) {
      const earlier = releasedDefinition(column, false);
      if (earlier === undefined || !sql.includes(earlier)) continue;
      this.#run("SAVEPOINT trial");
      try {
        this.#dropIndexes();
        this.#run(`ALTER TABLE ${quoted(this.#name)} DROP COLUMN ${quoted(column.name)}`);
      } catch (error) {
        if (!isMismatch(error)) throw error;
        this.#columns.set(column.name, earlier);
      }
      this.#run("ROLLBACK TO trial");
      this.#run("RELEASE trial");
    }
  }

  /**
   * Drops the broker's indexes that are outdated or no longer configured. It runs before columns
   * are dropped, because an indexed column cannot be dropped.
   */
  #dropIndexes(): void {
    const stale = this.#staleColumns();
    const isStale = ({ columns }: TableIndex) => columns.some((column) => stale.has(column));
    const begunInVain = this.#indexes.filter(isStale).map(({ name }) => name);
    if (begunInVain.length > 0) {
      dropScaffolds(this.database, (index) => !begunInVain.includes(index));
    }
    const wanted = this.#indexes.map((index) => indexOn(this.#name, index));
    const written = cached(this.database, "SELECT 1 FROM sqlite_schema WHERE sql = ?");
    for (const index of storedIndexes(this.database, this.#name)) {
      const statement = indexOn(this.#name, index);
      if (!index.name.startsWith(`${this.#name}__`)) continue;
      if (!isStale(index) && wanted.includes(statement)) continue;
      if (written.get(`CREATE INDEX ${statement}`) !== undefined) {
        this.#run(`DROP INDEX ${quoted(index.name)}`);
      }
    }
  }

  #dropColumns(): void {
    for (const column of this.#staleColumns()) {
      this.#run(`ALTER TABLE ${quoted(this.#name)} DROP COLUMN ${quoted(column)}`);
    }
  }

  #staleColumns(): Set<string> {
    const sql = this.#tableSql();
    const stale = new Set<string>();
    for (const { name: column, hidden } of this.#tableColumns()) {
      if (hidden !== VIRTUAL) continue;
      const wanted = this.#columns.get(column);
      if (wanted !== undefined && sql.includes(wanted)) continue;
      if (isMadeHere(column, sql)) stale.add(column);
    }
    return stale;
  }

  #tableColumns(): { readonly name: string; readonly hidden: number }[] {
    return this.database.prepare(`PRAGMA table_xinfo(${quoted(this.#name)})`)
      .all() as { name: string; hidden: number }[];
  }

  #tableSql(): string {
    return tableSql(this.database, this.#name);
  }

  #run(statement: string): void {
    this.database.prepare(statement).run();
  }
}
