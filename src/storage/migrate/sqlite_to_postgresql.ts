/**
 * Copies all data from a SQLite file into an empty PostgreSQL schema, in one transaction. The file
 * is not changed.
 */
import type { DatabaseSync } from "node:sqlite";
import { FIXED_COLUMNS, quoted } from "../../config/ingest/names.ts";
import type { ColumnType } from "../../config/ingest/table.ts";
import { behindLinks } from "../../platform/files.ts";
import { isIngestTable } from "../damage/check/ingest_tables.ts";
import { ProviderLock } from "../opening/lock.ts";
import { sqliteCode } from "../sqlite/errors/result_codes.ts";
import { upgradeTables } from "../postgresql/ownership/claim.ts";
import { sqlState, type Target } from "../postgresql/client/connection.ts";
import { columnTypes, ensureTables, TABLES } from "../postgresql/schema/schema.ts";
import {
  rowsOf,
  type Runner,
  type Scalar,
  type Statement,
  transposed,
  unnest,
} from "../postgresql/client/statement.ts";
import { storable, storableGroup } from "../postgresql/tables/cells.ts";
import {
  columnSql,
  createRollup,
  createTable,
  ingestTablesIn,
} from "../postgresql/tables/schema.ts";
import { tableOfRollup } from "../postgresql/tables/wide_rollup.ts";
import { IS_MARKED, MARK_FINISHED, MARK_UNFINISHED } from "../postgresql/schema/unfinished.ts";
import { storedTypes } from "../sqlite/tables/row_sql.ts";
import { BUCKET } from "../tables/figures.ts";
import { ownHeldColumns } from "../sqlite/tables/rollup_rows.ts";
import { heldColumn } from "../tables/held.ts";
import { isMadeHere } from "../sqlite/tables/column_sql.ts";
import { AMQP_TABLES } from "../sqlite/workers/schema/amqp_schema.ts";
import {
  openCopy,
  openForWriting,
  openToInspect,
} from "../sqlite/workers/connection/connection.ts";
import { demandCounters } from "../sqlite/workers/bookkeeping/counters.ts";
import { iterate } from "../sqlite/workers/connection/statements.ts";
import {
  SCHEMA_VERSION,
  schemaFault,
  schemaVersion,
  upgradeSchema,
} from "../sqlite/workers/schema/schema.ts";
import {
  hasTable,
  partFault,
  partVersion,
  runSteps,
  versionAfter,
} from "../sqlite/workers/schema/upgrade.ts";
import { pageSizeNote } from "./steps/page_size_note.ts";
import { refusal, sourceDatabase } from "./steps/places.ts";
import { asOwner, storedRollup, type TableReport } from "./sides/postgresql_side.ts";
import type { MigrationStamp } from "./steps/report.ts";
import { tablesHaveUserData } from "./steps/user_data.ts";
import { demandWholeLog, LOG_COUNTS } from "./steps/whole_logs.ts";
import { advisedText } from "../sqlite/errors/damage.ts";
import {
  failedMessages,
  failureInMigration,
  refuseFailedSessions,
} from "../sqlite/checksums/tables.ts";
import { PROGRESS_COLUMN } from "../database/columns/progress_column.ts";
import { GARBLED_PROGRESS } from "../sessions/progress_text.ts";

const ROWS_A_STATEMENT = 4_000;
const BYTES_A_STATEMENT = 4 * 1024 * 1024;

/** The columns that only PostgreSQL has, with the SQLite expression that computes each. */
const DERIVED: Readonly<Record<string, string>> = {
  size: `length(payload) + octet_length(topic) + octet_length(message_id) +
    (SELECT coalesce(sum(octet_length(atom)), 0) FROM json_tree(headers))`,
  entries: "0",
  generation: "0",
};

/** PostgreSQL would refuse some garbled values. They stay garbled, so that the next start tells of them. */
const STORABLE_PROGRESS = `iif(typeof(filter_progress) NOT IN ('text', 'null')
  OR instr(filter_progress, char(0)), '${GARBLED_PROGRESS}', filter_progress)`;

const COUNT: Statement[] = [
  ["UPDATE channels SET entries = (SELECT count(*) FROM latest_values WHERE channel = name) WHERE kind = 'latest'"],
  [`UPDATE channels SET (entries, bytes) =
    (SELECT count(*), coalesce(sum(size), 0) FROM queue_items WHERE channel = name) WHERE kind = 'queue'`],
  ["SELECT setval(pg_get_serial_sequence('saguin_subscriptions', 'place'), max(place) + 1) FROM saguin_subscriptions"],
];

/**
 * Returns false if there is nothing to move, and throws a StorageFailure if the migration fails. No
 * data is stored in the schema in either case.
 */
export async function sqliteToPostgresql(
  path: string,
  target: Target,
  stamp: MigrationStamp,
  report: TableReport,
): Promise<boolean> {
  sourceDatabase(path);
  const lock = ProviderLock.takeToRead(`${behindLinks(path)}.lock`, path);
  let file: DatabaseSync | undefined;
  try {
    file = openNewest(path, report);
    if (!await hasUserData(file, path)) return false;
    refuseFailedMessages(file, path);
    let wasMarked = false;
    await asOwner(
      target,
      async (server) => {
        [[wasMarked]] = await rowsOf(server, `SELECT ${IS_MARKED}`);
        await ensureTables(server, target.schema, stamp.revision, stamp.now, [MARK_UNFINISHED]);
        await demandEmpty(server);
      },
      async (server) => {
        await server.run([MARK_UNFINISHED]);
        try {
          await upgradeTables(server);
          await new PostgresqlImport(file!, server, report).run();
        } catch (error) {
          if (!wasMarked) await unmark(server, report);
          throw error;
        }
      },
    );
    return true;
  } catch (error) {
    // `asOwner` names the server in every error, also in one of the file.
    const { cause } = error as Error;
    throw sqliteCode(cause) === undefined
      ? error
      : refusal(`${path}: ${advisedText(cause)}`, cause);
  } finally {
    file?.close();
    lock?.abandon();
  }
}

async function hasUserData(file: DatabaseSync, path: string): Promise<boolean> {
  const select = (sql: string) => file.prepare(sql).all();
  try {
    // A user's virtual table may need an extension that only the user's program has.
    const tables = select("SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0");
    return await tablesHaveUserData(tables.map(({ name }) => name as string), select);
  } catch (error) {
    throw refusal(`${path}: ${advisedText(error)}`, error);
  }
}

function refuseFailedMessages(file: DatabaseSync, path: string): void {
  try {
    for (const { name } of failedMessages(file)) throw failureInMigration(name);
    refuseFailedSessions(file);
  } catch (error) {
    throw refusal(`${path}: ${advisedText(error)}`, error);
  }
}

/** Leaves an empty schema that a broker accepts, unless the connection is lost. */
async function unmark(server: Runner, report: TableReport): Promise<void> {
  try {
    await rowsOf(server, "ROLLBACK");
    await server.run([MARK_FINISHED]);
  } catch {
    report.note("the migration may be unfinished; run it again");
  }
}

/**
 * A file with an older schema is opened as an upgraded copy. The copy has no file name, so it
 * disappears when the process ends.
 */
function openNewest(path: string, report: TableReport): DatabaseSync {
  try {
    const file = openToInspect(path);
    const fault = schemaFault(file) ?? partFault(file, AMQP_TABLES);
    const version = schemaVersion(file);
    const amqp = partVersion(file, AMQP_TABLES) || Infinity;
    if (
      fault === undefined && version === SCHEMA_VERSION &&
      amqp >= versionAfter(1, AMQP_TABLES.steps)
    ) return file;
    file.close();
    if (fault !== undefined) throw new Error(fault === "new" ? "there is nothing to move" : fault);
    report.progress("upgrading a copy of the file");
    const copy = openCopy(behindLinks(path), "it is of an older version", openForWriting);
    upgradeSchema(copy, version, undefined);
    runSteps(copy, AMQP_TABLES.steps, amqp, undefined);
    return copy;
  } catch (error) {
    throw refusal(`${path}: ${advisedText(error)}`, error);
  }
}

async function demandEmpty(server: Runner): Promise<void> {
  for (const table of [...Object.keys(TABLES), ...await ingestTablesIn(server)]) {
    // A schema of an older version lacks the newer tables.
    if ((await columnTypes(server, table)).size === 0) continue;
    if ((await rowsOf(server, `SELECT 1 FROM ${quoted(table)} LIMIT 1`)).length === 0) continue;
    throw new Error(`its table ${table} has rows; name an empty schema, or drop this one`);
  }
}

class PostgresqlImport {
  constructor(
    private readonly file: DatabaseSync,
    private readonly server: Runner,
    private readonly report: TableReport,
  ) {}

  async run(): Promise<void> {
    const { file, server } = this;
    demandCounters(file);
    await rowsOf(server, "BEGIN");
    for (const table of Object.keys(TABLES).filter((table) => hasTable(file, table))) {
      await this.#copy(table);
    }
    // The copy is counted, because the file's index may know of rows that its table has lost.
    for (const [name, owed, found] of await rowsOf(server, LOG_COUNTS)) {
      demandWholeLog(name, Number(owed), Number(found));
    }
    const rollups = hasTable(file, "saguin_rollups")
      ? this.#all("SELECT * FROM saguin_rollups")
      : [];
    for (
      const { name, sql } of this.#all(
        "SELECT name, sql FROM sqlite_schema WHERE type = 'table' ORDER BY 1",
      )
    ) {
      if (Object.hasOwn(TABLES, name) || /^(meta$|sqlite_|saguin_)/.test(name)) continue;
      if (isIngestTable(file, name)) {
        await this.#ingestTable(name, sql);
      } else if (!rollups.some((rollup) => rollup.name === name)) {
        this.report.note(`table ${name} is not the broker's, and stays behind`);
      }
    }
    for (
      const { name, definition, up_to, since } of rollups.filter(({ name }) => hasTable(file, name))
    ) {
      const [table, rollup] = storedRollup(
        name,
        definition,
        (column) => this.#columns(name).get(column)!,
      );
      await server.run([
        ...createRollup(table, rollup),
        [
          "UPDATE saguin_rollups SET up_to = $2, since = $3, definition = $4 WHERE name = $1",
          name,
          up_to,
          since,
          definition,
        ],
      ]);
      await this.#copy(name, JSON.parse(definition).by);
      await this.#continueIds(name, tableOfRollup(rollup));
    }
    await server.run(COUNT);
    const note = pageSizeNote(file);
    if (note !== undefined) await rowsOf(server, `COMMENT ON TABLE channels IS '${note}'`);
    await server.run([MARK_FINISHED]);
    await rowsOf(server, "COMMIT");
  }

  async #ingestTable(table: string, sql: string): Promise<void> {
    const statements = createTable(table);
    for (const [column, type] of [...this.#columns(table)].slice(FIXED_COLUMNS.length)) {
      if (isMadeHere(column, sql)) {
        statements.push(
          [`ALTER TABLE ${quoted(table)} ADD COLUMN ${columnSql(column, type)}`],
          ["INSERT INTO saguin_columns VALUES ($1, $2, $3, 0)", table, column, sql],
        );
      } else {
        this.report.note(
          `column ${column} of table ${table} is not the broker's, and stays behind`,
        );
      }
    }
    await this.server.run(statements);
    await this.#copy(table);
    await this.#continueIds(table);
  }

  /**
   * Ids must never be reused, because a rollup remembers the highest id that it has processed, even
   * if that row was deleted.
   */
  async #continueIds(table: string, inPostgresql = table): Promise<void> {
    const [counted] = this.#all("SELECT seq FROM sqlite_sequence WHERE name = ?", table);
    const set = `SELECT setval(pg_get_serial_sequence($1, '_id'), greatest(max(_id), $2, 1)) FROM ${
      quoted(table)
    }`;
    await rowsOf(this.server, set, quoted(inPostgresql), counted?.seq);
  }

  /** `by` lists the grouping columns, if the table is a rollup. */
  async #copy(table: string, by: readonly string[] = []): Promise<void> {
    const types = await columnTypes(this.server, table);
    const own = Object.hasOwn(TABLES, table);
    // A rollup may lack the columns for the means over time, or have a user's of such a name.
    const means = ownHeldColumns(this.file, table);
    for (const column of types.has(BUCKET) ? types.keys() : []) {
      const isMean = column.endsWith(heldColumn("")) && !by.includes(column);
      if (isMean && !means.includes(column)) types.delete(column);
    }
    const sources = [...types].map(([column, type]) => {
      const name = quoted(column);
      if (own && column === PROGRESS_COLUMN) return STORABLE_PROGRESS;
      if (own) return DERIVED[column] ?? name;
      // Numeric columns in the oldest format can contain text. Copy such values as NULL.
      return /text|json/.test(type) ? name : `iif(typeof(${name}) = 'text', NULL, ${name})`;
    });
    const select = `SELECT ${sources} FROM ${quoted(table)}`;
    const insert = `INSERT INTO ${quoted(table)} (${[...types.keys()].map(quoted)}) SELECT * FROM ${
      unnest(1, [...types.values()])
    }`;
    const [{ total }] = this.#all(`SELECT count(*) AS total FROM ${quoted(table)}`);
    const at = [...types.keys()].indexOf(by[0]);
    const fitted = (row: Scalar[]) =>
      row.toSpliced(at, by.length, ...storableGroup(by, row.slice(at))).map((cell) =>
        storable(cell)
      );
    let copied = 0;
    for (const rows of batches(iterate<Scalar[]>(this.file, select, [], "bigint arrays"))) {
      const cells = own ? rows : rows.map(fitted);
      await rowsOf(this.server, insert, ...transposed(cells, types.size)).catch((error) => {
        if (sqlState(error) !== undefined) error.message = `table ${table}: ${error.message}`;
        throw error;
      });
      this.report.progress(`${table}: ${copied += rows.length} of ${total} rows`);
    }
    await rowsOf(this.server, `ANALYZE ${quoted(table)}`);
    this.report.copied(table, copied);
  }

  #columns(table: string): Map<string, ColumnType> {
    return storedTypes(this.file, table) as Map<string, ColumnType>;
  }

  #all(sql: string, ...values: string[]): Record<string, string>[] {
    return this.file.prepare(sql).all(...values) as Record<string, string>[];
  }
}

function* batches(rows: Iterable<Scalar[]>): Generator<Scalar[][]> {
  const batch: Scalar[][] = [];
  let bytes = 0;
  for (const row of rows) {
    for (const cell of row) bytes += (cell as string | null)?.length ?? 0;
    if (batch.push(row) < ROWS_A_STATEMENT && bytes < BYTES_A_STATEMENT) continue;
    yield batch.splice(0);
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
