/**
 * Builds an index in many short transactions. A plain CREATE INDEX would block all writes until it
 * finished.
 *
 * 1. A helper table, called the scaffold, is created with the wanted index.
 * 2. The indexed columns and row ids are copied into the scaffold in batches. Triggers keep the
 *   copies up to date.
 * 3. `sqlite_schema` is edited to move the scaffold's index to the real table.
 *
 * The move works because an index entry holds only the indexed columns and the row id. All progress
 * is stored in the database, so a build continues after a restart.
 */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import { indexesOf, type IngestTable, type TableIndex } from "../../../config/ingest/table.ts";
import type { IndexProgress } from "../../contract/ingest.ts";
import { editSchema, indexOn, isInSchema } from "./index_list.ts";
import { cached } from "../workers/connection/statements.ts";

export const SCAFFOLD = "saguin_scaffold_";
const EVENTS = ["INSERT", "UPDATE", "DELETE"] as const;

const ROWS_A_STATEMENT = 500;
const ROWS_CLEARED = 20_000;

/** The time limit of one transaction. Publishes must wait until it has committed. */
const PIECE_MS = 10;

/**
 * Runs one step of the first unfinished index build, in the caller's transaction. Returns undefined
 * if all indexes are complete.
 */
export function buildIndexes(
  database: DatabaseSync,
  tables: readonly IngestTable[],
): IndexProgress | undefined {
  for (const table of tables) {
    for (const index of indexesOf(table)) {
      const done = new Scaffold(database, table.name, index).work();
      if (done !== undefined) return { table: table.name, index: index.name, done };
    }
  }
  return undefined;
}

/** A build continues if `keep` returns true for the name of its index. */
export function dropScaffolds(database: DatabaseSync, keep: (index: string) => boolean): void {
  const names = cached(
    database,
    `SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB '${SCAFFOLD}*'`,
  ).all().map(({ name }) => name as string);
  for (const name of names.filter((name) => !keep(name.slice(SCAFFOLD.length)))) {
    dropTriggers(database, name);
    cached(database, `DROP TABLE ${quoted(name)}`).run();
  }
}

function dropTriggers(database: DatabaseSync, scaffold: string): void {
  for (const event of EVENTS) {
    cached(database, `DROP TRIGGER IF EXISTS ${quoted(`${scaffold} ${event}`)}`).run();
  }
}

class Scaffold {
  readonly #name: string;
  readonly #tree: string;
  /** The SQL for the highest row id copied so far. */
  readonly #reached: string;

  constructor(
    private readonly database: DatabaseSync,
    private readonly table: string,
    private readonly index: TableIndex,
  ) {
    this.#name = SCAFFOLD + index.name;
    this.#tree = `${this.#name} tree`;
    this.#reached = `coalesce((SELECT max(_id) FROM ${quoted(this.#name)}), -9e999)`;
  }

  /**
   * Returns the fraction of the build that is done, from 0 to 1. Returns undefined if the build was
   * already complete.
   */
  work(): number | undefined {
    const has = (name: string) => isInSchema(this.database, name);
    if (has(this.index.name)) return has(this.#name) ? this.#clear() : undefined;
    // If the triggers are missing, as after the table was dropped or renamed, the copy is stale and
    // the build starts over.
    const trigger = cached(
      this.database,
      "SELECT 1 FROM sqlite_schema WHERE name = ? AND tbl_name = ? COLLATE NOCASE",
    );
    if (!EVENTS.every((event) => trigger.get(`${this.#name} ${event}`, this.table))) this.#erect();
    const copy = cached(
      this.database,
      `${this.#copying(`_id > ${this.#reached}`)} ORDER BY _id LIMIT ${ROWS_A_STATEMENT}`,
    );
    const until = performance.now() + PIECE_MS;
    do {
      if (copy.run().changes < ROWS_A_STATEMENT) return this.#handOver();
    } while (performance.now() < until);
    const [low, high] = ["min", "max"].map((end) =>
      `(SELECT ${end}(_id) FROM ${quoted(this.table)})`
    );
    return cached(
      this.database,
      `SELECT (${this.#reached} - ${low}) / (${high} - ${low} + 1.0) AS done`,
    )
      .get()!.done as number;
  }

  #copying(where: string): string {
    const columns = this.index.columns.map(quoted);
    return `INSERT INTO ${quoted(this.#name)} SELECT _id, ${columns} FROM ${
      quoted(this.table)
    } WHERE ${where}`;
  }

  #erect(): void {
    const { columns } = this.index;
    const name = quoted(this.#name);
    dropScaffolds(this.database, (index) => index !== this.index.name);
    this.#run(`CREATE TABLE ${name}(_id INTEGER PRIMARY KEY, ${columns.map(quoted)})`);
    this.#run(`CREATE INDEX ${indexOn(this.#name, { name: this.#tree, columns })}`);
    const forget = (row: string) => `DELETE FROM ${name} WHERE _id = ${row}._id;`;
    const copy = `${forget("NEW")} ${this.#copying(`_id = NEW._id AND _id < ${this.#reached}`)};`;
    const bodies = { INSERT: copy, UPDATE: `${forget("OLD")} ${copy}`, DELETE: forget("OLD") };
    for (const event of EVENTS) {
      this.#run(
        `CREATE TRIGGER ${quoted(`${this.#name} ${event}`)} AFTER ${event} ON ${
          quoted(this.table)
        } ` +
          `BEGIN ${bodies[event]} END`,
      );
    }
  }

  #handOver(): number {
    const { database, table, index } = this;
    // A row that REPLACE deletes because of a user's unique index fires no trigger, so remove its
    // copy now.
    if (cached(database, 'SELECT 1 FROM pragma_index_list(?) WHERE "unique"').get(table)) {
      this.#run(
        `DELETE FROM ${quoted(this.#name)} WHERE _id NOT IN (SELECT _id FROM ${quoted(table)})`,
      );
    }
    // This also raises the schema version, so that all other connections reload the schema.
    dropTriggers(database, this.#name);
    editSchema(database, () => {
      cached(database, "UPDATE sqlite_schema SET name = ?, tbl_name = ?, sql = ? WHERE name = ?")
        .run(index.name, table, `CREATE INDEX ${indexOn(table, index)}`, this.#tree);
    });
    // An ordinary schema change makes this connection prepare its statements again, now with the
    // index.
    this.#run(`CREATE VIEW ${quoted(this.#tree)} AS SELECT 1`);
    this.#run(`DROP VIEW ${quoted(this.#tree)}`);
    return 1;
  }

  #clear(): number {
    const name = quoted(this.#name);
    const some = `SELECT _id FROM ${name} LIMIT ${ROWS_CLEARED}`;
    if (this.#run(`DELETE FROM ${name} WHERE _id IN (${some})`) < ROWS_CLEARED) {
      dropScaffolds(this.database, (index) => index !== this.index.name);
    }
    return 1;
  }

  #run(sql: string): number {
    return Number(cached(this.database, sql).run().changes);
  }
}
