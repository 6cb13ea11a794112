/**
 * Tries a start on a SQLite file without changing it. The steps that write run on a copy in memory,
 * which has the file's whole schema but only the rows that those steps read.
 */
import type { DatabaseSync } from "node:sqlite";
import type { SqliteProviderConfiguration } from "../../config/configuration.ts";
import { documentView, quoted, topicIndex } from "../../config/ingest/names.ts";
import { type Column, columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { behindLinks } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { columnsOf as storedColumns, isIngestTable } from "../damage/check/ingest_tables.ts";
import { errorOf } from "../database/writes/outcomes.ts";
import { isReadOnly, SQLITE_ERROR, sqliteCode } from "./errors/result_codes.ts";
import { copyRows, SESSION_TABLES } from "../migrate/sides/upgraded_tables.ts";
import { type OpeningRequest, type StoredData, Unreadable } from "../contract/stored_data.ts";
import { definitionOf, isMadeHere, storedDefinition } from "./tables/column_sql.ts";
import { storedIndexes, tableSql } from "./tables/index_list.ts";
import { columnIn } from "./tables/stored_columns.ts";
import { IngestRows } from "./tables/rows.ts";
import { createIngestTables } from "./tables/schema.ts";
import { AMQP_TABLES } from "./workers/schema/amqp_schema.ts";
import {
  failureOf,
  openLeavingNoFile,
  pragma,
  pragmaNumber,
  sizeOf,
} from "./workers/connection/connection.ts";
import { ceilingOf, contentsOf, isEmpty, upgradeAndLoad } from "./workers/connection/opening.ts";
import { CHECKED_SCHEMA, createSchema, schemaVersion } from "./workers/schema/schema.ts";
import { cached, iterate } from "./workers/connection/statements.ts";
import { hasTable, openPart } from "./workers/schema/upgrade.ts";
import { refuseForeignLog } from "../damage/files/foreign_log.ts";
import { refuseEmptied } from "../damage/files/log_file.ts";
import { repeatingAfterPause } from "../damage/files/second_read.ts";
import { openInMemory } from "./file/open_database.ts";

const COPIED_TABLES = ["meta", "channels", "saguin_parts", "saguin_rollups"];

/** SQLite's codes for a busy or locked database, a failed read, and a lost race for a lock. */
const PASSING = [5, 6, 10, 15];

export class SqliteStoredData implements StoredData {
  readonly ranUntil: number;
  readonly #path: string;
  #opened: DatabaseSync | undefined;

  /** @param open opens the file at the first read */
  constructor(
    private readonly settings: SqliteProviderConfiguration | { readonly filePath: string },
    private readonly open = openLeavingNoFile,
  ) {
    const path = this.#path = behindLinks(settings.filePath);
    const inUse = sizeOf(`${path}-shm`) > 0;
    this.ranUntil = inUse || sizeOf(path) === 0 ? Date.now() : Deno.statSync(path).mtime!.getTime();
  }

  get #database(): DatabaseSync {
    if (this.#opened !== undefined) return this.#opened;
    refuseEmptied(this.#path);
    if (sizeOf(this.#path) === 0) return this.#opened = openInMemory();
    if (Deno.statSync(this.#path).isDirectory) throw new Error("is a folder, and no database");
    refuseForeignLog(this.#path);
    return this.#opened = this.open(this.#path);
  }

  select(sql: string, ...values: (string | number | bigint)[]): Promise<unknown[][]> {
    const text = values.length === 0 ? sql : sql.replace(/\$(?=\d)/g, "?");
    return repeatingAfterPause(() =>
      cached(this.#database, text, "bigint arrays").all(...values) as unknown as unknown[][]
    );
  }

  async *rows(table: string, sql: string): AsyncIterable<unknown[]> {
    if (!hasTable(this.#database, table)) return;
    yield* iterate<unknown[]>(this.#database, sql, [], "bigint arrays");
  }

  async tables(): Promise<string[]> {
    return (await this.select("SELECT name FROM sqlite_schema WHERE type = 'table'")).map(String);
  }

  columns(table: string): Promise<string[]> {
    return Promise.resolve(storedColumns(this.#database, table));
  }

  async ingestTables(except: readonly string[] = []): Promise<string[]> {
    const leftOut = new Set(except.map((name) => name.toLowerCase()));
    const names = await this.select(
      "SELECT name FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%_received_at%'",
    );
    return names.map(String).filter((name) =>
      !leftOut.has(name.toLowerCase()) && isIngestTable(this.#database, name)
    );
  }

  isMadeByBroker(table: string): Promise<boolean> {
    const start = "(_id INTEGER PRIMARY KEY AUTOINCREMENT, _topic TEXT NOT NULL, ";
    return Promise.resolve(
      tableSql(this.#database, table).startsWith(`CREATE TABLE ${quoted(table)}${start}`) &&
        storedIndexes(this.#database, table).some(({ name }) => name === topicIndex(table)),
    );
  }

  /** SQLite records no dependencies, so this looks for the names where a table can stand. */
  async dependents(table: string, rollups: readonly string[]): Promise<string[]> {
    const own = [table, documentView(table), ...rollups];
    const named = String.raw`\b(${own.join("|")})\b`;
    const inQuery = new RegExp(String.raw`\b(FROM|INTO|UPDATE|ON)\b[^]*${named}`, "i");
    const inTable = new RegExp(String.raw`\bREFERENCES\W*${named}`, "i");
    const objects = await this.select(
      "SELECT type, name, sql FROM sqlite_schema WHERE type <> 'index' AND name NOT GLOB 'saguin_*'",
    );
    return objects.filter(([type, name, sql]) =>
      !own.includes(`${name}`) && (type === "table" ? inTable : inQuery).test(`${sql}`)
    ).map(([type, name]) => `${type} ${name}`);
  }

  async definedColumns(table: string): Promise<(Column | undefined)[]> {
    const sql = tableSql(this.#database, table);
    return (await this.columns(table)).filter((name) => isMadeHere(name, sql))
      .map((name) => columnIn(sql, name));
  }

  async outdatedColumns(table: IngestTable): Promise<string[]> {
    const sql = tableSql(this.#database, table.name);
    const current = columnsOf(table)
      .flatMap((each) => [definitionOf(each), definitionOf(each, true)]);
    return (await this.columns(table.name)).filter((name) => {
      const stored = storedDefinition(name, sql);
      return stored !== undefined && !current.includes(stored);
    });
  }

  isSameName(one: string, other: string): boolean {
    return one.toLowerCase() === other.toLowerCase();
  }

  dryRun(request: OpeningRequest): Promise<void> {
    const file = this.#database;
    const filePath = this.#path;
    const say = () => {};
    const isNew = isEmpty(file);
    using copy = openInMemory();
    if (isNew) createSchema(copy, "", 0n);
    else {
      copySchema(file, copy);
      ceilingOf(
        { maxBytes: undefined, ...this.settings, ...request },
        pragmaNumber(file, "page_size"),
      );
    }
    const channels = upgradeAndLoad(copy, { filePath, stores: request.stores }, say);
    if (request.amqp) openPart(copy, AMQP_TABLES);
    if (request.ingest.length > 0) {
      createIngestTables(copy, request.ingest);
      new IngestRows(copy, request.ingest);
    }
    if (request.isOpen || schemaVersion(file) < CHECKED_SCHEMA) return Promise.resolve();
    // A damaged page stops a start only where the start reads.
    contentsOf(file, channels, request.stores);
    for (const table of SESSION_TABLES) {
      for (const _ of iterate(file, `SELECT * FROM ${table}`, [], "bigint arrays"));
    }
    return Promise.resolve();
  }

  explain(error: unknown): Error {
    const unreadable = isReadOnly(error) || error instanceof Deno.errors.InvalidData ||
      PASSING.includes(sqliteCode(error)!);
    if (unreadable) return new Unreadable(`${this.#path}: ${errorText(error)}`);
    return errorOf(failureOf(error, this.#path));
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#opened?.close();
    return Promise.resolve();
  }
}

function copySchema(file: DatabaseSync, copy: DatabaseSync): void {
  const objects = file.prepare(
    "SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL AND name NOT GLOB 'sqlite_*' " +
      "ORDER BY type = 'trigger', type <> 'table', rowid",
  ).all() as { name: string; sql: string }[];
  pragma(copy, "foreign_keys=0");
  for (const { name, sql } of objects) {
    try {
      copy.prepare(sql).run();
    } catch (error) {
      if (sqliteCode(error) !== SQLITE_ERROR) throw error;
      // A user's object may need an extension that only the user's program has. Its name is taken.
      copy.prepare(`CREATE TABLE IF NOT EXISTS ${quoted(name)}(unknown)`).run();
    }
    if (COPIED_TABLES.includes(name) && hasTable(file, name)) copyRows(file, copy, name);
  }
  pragma(copy, `user_version=${schemaVersion(file)}`);
}
