import { ProviderLock } from "../lock.ts";
import { LOCK_FILE } from "../snapshot/file_names.ts";
import { withDatabaseImport } from "./database_import.ts";
import { freeForDatabase, sourceDirectory } from "./places.ts";
import type { MigrationOutcome, MigrationReport, MigrationStamp } from "./report.ts";
import { SnapshotExport } from "./snapshot_export.ts";
import { transfer } from "./transfer.ts";

/**
 * Copies everything that a start would read from a directory of snapshots into a new database. The
 * directory stays as it is.
 *
 * @param from the directory of a broker that is stopped
 * @param into the path of a database that does not exist
 * @throws StorageFailure with one sentence if the migration is refused; nothing is then created
 */
export async function snapshotsToSqlite(
  from: string,
  into: string,
  stamp: MigrationStamp,
  report: MigrationReport,
): Promise<MigrationOutcome> {
  const directory = sourceDirectory(from);
  freeForDatabase(into);
  const lock = ProviderLock.takeToRead(`${from}/${LOCK_FILE}`, from);
  try {
    return await withDatabaseImport(into, stamp, async (target) => {
      const source = await SnapshotExport.open(directory, (sentence) => report.note(sentence));
      const failure = (file: string) => `${directory.path}/${file} is not moved`;
      return await transfer(source, target, { into, report, failure });
    });
  } finally {
    lock?.abandon();
  }
}
