/** Implements `--sqlite-to-postgresql` and `--postgresql-to-sqlite`. */
import { ownerWarning } from "../../platform/file_owner.ts";
import { behindLinks } from "../../platform/files.ts";
import { visible } from "../../platform/text/visible.ts";
import { systemClock } from "../../platform/time/clock.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { postgresqlToSqlite } from "../../storage/migrate/postgresql_to_sqlite.ts";
import { sqliteToPostgresql } from "../../storage/migrate/sqlite_to_postgresql.ts";
import { placeOf } from "../../storage/postgresql/client/connection.ts";
import { REVISION } from "../../version.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import { isFileError } from "./file_error.ts";
import { nothingToMove } from "./migrate.ts";
import { ProgressLine } from "./progress_line.ts";
import type { PostgresqlMigration } from "../arguments.ts";

/**
 * Returns the exit code: 0 if there was data and all of it was moved. Otherwise it is 1, and nothing
 * was moved.
 */
export async function migratePostgresql(
  { kind, file, target }: PostgresqlMigration,
  on: OutputStreams,
): Promise<number> {
  const line = new ProgressLine(on.stderr, Deno.stderr.isTerminal());
  const [move, from, into] = kind === "sqlite-to-postgresql"
    ? [sqliteToPostgresql, file, placeOf(target)]
    : [postgresqlToSqlite, placeOf(target), file];
  let total = 0;
  try {
    const hadData = await move(
      file,
      target,
      { revision: REVISION, now: systemClock.wall() },
      {
        note: line.say,
        progress: (text) => line.show(text),
        copied(table, rows) {
          line.clear();
          total += rows;
          if (rows > 0) on.stdout(`${visible(table)}: ${counted(rows, "row", "rows")}\n`);
        },
      },
    );
    if (!hadData) {
      line.say(nothingToMove(from));
      return 1;
    }
    const warning = into === file ? ownerWarning(behindLinks(file)) : undefined;
    if (warning !== undefined) line.say(warning);
  } catch (error) {
    if (!(error instanceof StorageFailure) && !isFileError(error)) throw error;
    line.say(error.message);
    return 1;
  }
  on.stdout(`moved ${counted(total, "row", "rows")} into ${visible(into)}\n`);
  return 0;
}
