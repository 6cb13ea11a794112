/** Copies all data from a PostgreSQL schema into a new SQLite file. */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../config/ingest/names.ts";
import { errorText } from "../../platform/log/log.ts";
import { sqliteCode } from "../sqlite/errors/result_codes.ts";
import type { Target } from "../postgresql/client/connection.ts";
import { columnTypes, hasTables, TABLES } from "../postgresql/schema/schema.ts";
import { piecesOf, rowsOf, type Runner } from "../postgresql/client/statement.ts";
import { ingestTablesIn } from "../postgresql/tables/schema.ts";
import { REFUSE_UNFINISHED } from "../postgresql/schema/unfinished.ts";
import { OWN_HELD_COLUMNS } from "../postgresql/tables/held_columns.ts";
import { heldColumn } from "../tables/held.ts";
import { lackingHeld } from "../tables/rollup_definition.ts";
import { createRollup } from "../sqlite/tables/rollup_rows.ts";
import { createIngestTables } from "../sqlite/tables/schema.ts";
import { AMQP_TABLES } from "../sqlite/workers/schema/amqp_schema.ts";
import { atomically, openPart } from "../sqlite/workers/schema/upgrade.ts";
import { DatabaseDraft } from "./sides/database_draft.ts";
import { notedPageSize } from "./steps/page_size_note.ts";
import { refusal } from "./steps/places.ts";
import { asOwner, storedRollup, type TableReport } from "./sides/postgresql_side.ts";
import type { MigrationStamp } from "./steps/report.ts";
import { tablesHaveUserData } from "./steps/user_data.ts";
import { insertWithChecksum, sumBodies } from "../sqlite/checksums/tables.ts";

const ROWS_A_PIECE = 4_000;
const BYTES_A_PIECE = 64 * 1024 * 1024;

/**
 * Returns false if there is nothing to move, and throws a StorageFailure if the migration fails. No
 * file is left behind in either case.
 */
export async function postgresqlToSqlite(
  path: string,
  source: Target,
  stamp: MigrationStamp,
  report: TableReport,
): Promise<boolean> {
  using draft = new DatabaseDraft(path);
  const prepare = async (server: Runner) => {
    if (!await hasTables(server)) {
      throw new Error("has no tables of a broker; name another with --schema");
    }
    await server.run([REFUSE_UNFINISHED]);
  };
  return await asOwner(source, prepare, async (server) => {
    if (!await hasUserData(server)) return false;
    const [[note]] = await rowsOf(server, "SELECT obj_description('channels'::regclass)");
    try {
      await move(server, draft.open(stamp, notedPageSize(note as string | null)), report);
      draft.install();
      return true;
    } catch (error) {
      throw sqliteCode(error) === undefined
        ? error
        : refusal(`${path}: ${errorText(error)}`, error);
    }
  });
}

async function hasUserData(server: Runner): Promise<boolean> {
  const rollups = (await rowsOf(server, "SELECT name FROM saguin_rollups")).flat();
  const tables: string[] = [];
  for (const table of [...Object.keys(TABLES), ...await ingestTablesIn(server), ...rollups]) {
    // A schema of an older version lacks the newer tables.
    if ((await columnTypes(server, table)).size > 0) tables.push(table);
  }
  return await tablesHaveUserData(tables, (sql) => rowsOf(server, sql));
}

async function move(server: Runner, file: DatabaseSync, report: TableReport): Promise<void> {
  await rowsOf(server, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY");
  openPart(file, AMQP_TABLES);
  for (const table of Object.keys(TABLES)) await copy(server, file, table, report);
  sumBodies(file);
  // The SQLite provider does not store the size of a queue. It counts the bytes at each start.
  file.prepare("UPDATE channels SET bytes = 0 WHERE kind = 'queue'").run();
  for (const name of await ingestTablesIn(server)) {
    // The broker adds the configured columns at its first start. In SQLite they are virtual, so
    // they need no data.
    createIngestTables(file, [{ name, columns: new Map(), index: [] }]);
    const [[lastId]] = await rowsOf(
      server,
      "SELECT pg_sequence_last_value(pg_get_serial_sequence($1, '_id'))",
      quoted(name),
    );
    file.prepare("INSERT INTO sqlite_sequence VALUES (?, ?)").run(name, BigInt(lastId ?? 0));
    await copy(server, file, name, report);
  }
  for (
    const [name, definition, upTo, since] of await rowsOf(server, "SELECT * FROM saguin_rollups")
  ) {
    const types = await columnTypes(server, name);
    if (types.size === 0) continue;
    const typeOf = (column: string) =>
      types.get(column) === "text"
        ? "TEXT"
        : types.get(column) === "double precision"
        ? "REAL"
        : "INTEGER";
    createRollup(file, ...storedRollup(name, definition, typeOf));
    file.prepare("UPDATE saguin_rollups SET up_to = ?, since = ?, definition = ? WHERE name = ?")
      .run(
        upTo,
        since,
        definition,
        name,
      );
    // A user's column may have the name of a mean over time.
    const means = (await rowsOf(server, OWN_HELD_COLUMNS, name)).flat();
    const others = lackingHeld(definition, means).map(heldColumn);
    await copy(server, file, name, report, others);
  }
}

async function copy(
  server: Runner,
  file: DatabaseSync,
  table: string,
  report: TableReport,
  leftOut: readonly string[] = [],
): Promise<void> {
  // The schema is not upgraded, so it may lack a table or a column. Such a column gets its default.
  const stored = await columnTypes(server, table);
  if (stored.size === 0) return;
  const columns = file.prepare("SELECT name, type FROM pragma_table_info(?)").all(table)
    .filter(({ name }) =>
      stored.has(name as string) && !leftOut.includes(name as string)
    ) as Record<string, string>[];
  const sources = columns.map(({ name, type }) => quoted(name) + (type === "TEXT" ? "::text" : ""));
  const lengths = sources.filter((_, i) => /TEXT|BLOB/.test(columns[i].type)).map((source) =>
    `octet_length(${source})`
  );
  const [[total, longest]] = await rowsOf(
    server,
    `SELECT count(*), coalesce(max(greatest(${[1, ...lengths]})), 1) FROM ${quoted(table)}`,
  );
  const piece = Math.min(ROWS_A_PIECE, Math.ceil(BYTES_A_PIECE / longest));
  const names = columns.map(({ name }) => name);
  const insert = file.prepare(`INSERT ${insertWithChecksum(file, table, names)}`);
  let copied = 0;
  for await (const rows of piecesOf(server, piece, `SELECT ${sources} FROM ${quoted(table)}`)) {
    atomically(file, () => rows.forEach((row) => insert.run(...row)));
    report.progress(`${table}: ${copied += rows.length} of ${total} rows`);
  }
  report.copied(table, copied);
}
