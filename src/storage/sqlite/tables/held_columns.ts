/** Gives rollups their columns for the mean over time, unless a user's SQL would fail with them. */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { IngestTable } from "../../../config/ingest/table.ts";
import { WITHOUT_HELD } from "../../tables/held.ts";
import { isFailedWrite, SQLITE_FULL, sqliteCode } from "../errors/result_codes.ts";
import type { Say } from "../messaging/file_messages.ts";
import { cached } from "../workers/connection/statements.ts";
import { atomically } from "../workers/schema/upgrade.ts";
import { appendColumns, canAppend, type NewColumns } from "./appended_columns.ts";
import { missingHeldColumns } from "./rollup_rows.ts";
import { failuresOf, objectsOn, type ObjectUse, userObjects, usesOf } from "./user_objects.ts";

type Failures = ReadonlyMap<ObjectUse, string>;

/**
 * A rollup also works without these columns, so on a full disk they wait for the next start.
 * @param created the rollups that were just created
 */
export function addHeldColumns(
  database: DatabaseSync,
  tables: readonly IngestTable[],
  created: ReadonlySet<string>,
  say: Say,
): void {
  const additions = tables.flatMap(({ rollups = [] }) => rollups)
    .flatMap(({ name }) => missingHeldColumns(database, name));
  if (additions.length === 0) return;
  try {
    atomically(database, () => {
      const uses = userObjects(database).flatMap((object) => usesOf(database, object));
      if (uses.length === 0) return add(database, additions);
      // A union of two rollups needs the columns in both at once.
      if (tryToAdd(database, additions, uses, created) === undefined) return;
      for (const addition of additions) {
        const error = tryToAdd(database, [addition], uses, created);
        if (error === undefined) continue;
        const sql = alterations(addition).join("; ");
        say(WITHOUT_HELD, { table: addition.table, error, sql }, "warn");
      }
    });
  } catch (error) {
    if (sqliteCode(error) !== SQLITE_FULL && !isFailedWrite(error)) throw error;
  }
}

/** Returns the reason if it has taken the columns back. */
function tryToAdd(
  database: DatabaseSync,
  additions: readonly NewColumns[],
  uses: readonly ObjectUse[],
  created: ReadonlySet<string>,
): string | undefined {
  const before = failuresOf(database, uses);
  cached(database, "SAVEPOINT held").run();
  add(database, additions);
  const older = additions.map(({ table }) => table).filter((table) => !created.has(table));
  const obstacle = obstacleOf(uses, before, failuresOf(database, uses), older);
  if (obstacle !== undefined) cached(database, "ROLLBACK TO held").run();
  cached(database, "RELEASE held").run();
  return obstacle;
}

/** @param older those of the changed rollups that were not just created */
function obstacleOf(
  uses: readonly ObjectUse[],
  before: Failures,
  after: Failures,
  older: readonly string[],
): string | undefined {
  // A user's SQL outlives a rollup that was dropped to be filled again, and may expect either width.
  if (older.length === 0 && objectsOnlyIn(after, before) <= objectsOnlyIn(before, after)) return;
  const affected = objectsOn([...new Set(uses.map(({ object }) => object))], older);
  for (const [use, error] of after) {
    const { object } = use;
    const what = `the ${object.type} ${object.name}`;
    if (!before.has(use)) return `${what} would fail with them: ${error}`;
    // The user's program may have an extension, or take a word in double quotes for a string.
    if (affected.has(object)) return `${what} cannot be tried with them: ${error}`;
  }
}

function objectsOnlyIn(these: Failures, others: Failures): number {
  return new Set(these.keys().filter((use) => !others.has(use)).map(({ object }) => object)).size;
}

function add(database: DatabaseSync, additions: readonly NewColumns[]): void {
  const { appended = [], altered = [] } = Object.groupBy(
    additions,
    ({ sql, definitions }) => canAppend(sql, definitions.length) ? "appended" : "altered",
  );
  appendColumns(database, appended);
  for (const sql of altered.flatMap(alterations)) database.prepare(sql).run();
}

function alterations({ table, definitions }: NewColumns): string[] {
  return definitions.map((each) => `ALTER TABLE ${quoted(table)} ADD COLUMN ${each}`);
}
