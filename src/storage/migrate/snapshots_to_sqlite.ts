import { ProviderLock } from "../opening/lock.ts";
import { LOCK_FILE } from "../snapshot/files/file_names.ts";
import { DatabaseDraft } from "./sides/database_draft.ts";
import { DatabaseImport } from "./sides/database_import.ts";
import { isDatabaseDiskFailure } from "./steps/disk_failures.ts";
import { NOTE_FILE, notedPageSize } from "./steps/page_size_note.ts";
import { freeForDatabase, lookAt, sourceDirectory } from "./steps/places.ts";
import type { MigrationOutcome, MigrationReport, MigrationStamp } from "./steps/report.ts";
import { SnapshotExport } from "./sides/snapshot_export.ts";
import { transfer } from "./steps/transfer.ts";

/**
 * Copies a stopped broker's snapshot directory, which is not changed, into a new database. Throws a
 * StorageFailure if the migration cannot start or the disk fails. Nothing is created in that case.
 */
export async function snapshotsToSqlite(
  from: string,
  into: string,
  stamp: MigrationStamp,
  report: MigrationReport,
): Promise<MigrationOutcome> {
  const directory = sourceDirectory(from);
  freeForDatabase(into);
  const noteFile = `${from}/${NOTE_FILE}`;
  const pageSize = notedPageSize(lookAt(noteFile) && Deno.readTextFileSync(noteFile));
  const lock = ProviderLock.takeToRead(`${from}/${LOCK_FILE}`, from);
  try {
    using draft = new DatabaseDraft(into);
    const source = await SnapshotExport.open(directory, (sentence) => report.note(sentence));
    const failure = (file: string) => `${directory.path}/${file} is not moved`;
    const target = new DatabaseImport(draft, stamp, pageSize);
    return await transfer(source, target, {
      into,
      report,
      failure,
      isDiskFailure: isDatabaseDiskFailure,
    });
  } finally {
    lock?.abandon();
  }
}
