import { behindLinks } from "../../platform/files.ts";
import { ProviderLock } from "../opening/lock.ts";
import { IN_USE_FILE } from "../snapshot/files/file_names.ts";
import { DatabaseExport } from "./sides/database_export.ts";
import { isFileDiskFailure } from "./steps/disk_failures.ts";
import { NOTE_FILE } from "./steps/page_size_note.ts";
import { sourceDatabase } from "./steps/places.ts";
import {
  anythingMoved,
  type MigrationOutcome,
  type MigrationReport,
  type MigrationStamp,
} from "./steps/report.ts";
import { SnapshotImport } from "./sides/snapshot_import.ts";
import { SnapshotsDraft } from "./sides/snapshots_draft.ts";
import { transfer } from "./steps/transfer.ts";

/**
 * Copies a stopped broker's database, which is not changed, into snapshot files. Data that a memory
 * provider does not support is left out. Throws a StorageFailure if the migration cannot start or
 * the disk fails. Nothing is created in that case.
 */
export async function sqliteToSnapshots(
  from: string,
  into: string,
  stamp: MigrationStamp,
  report: MigrationReport,
): Promise<MigrationOutcome> {
  sourceDatabase(from);
  const draft = new SnapshotsDraft(into);
  await draft.demandFree();
  const lock = ProviderLock.takeToRead(`${behindLinks(from)}.lock`, from);
  let source: DatabaseExport | undefined;
  try {
    const opened = source = DatabaseExport.open(behindLinks(from));
    return await draft.fill(async () => {
      const strays = opened.strays();
      for (const name of strays) {
        report.failed(`${from}: channel ${name} has rows and no counters; it is not moved`);
      }
      const left = opened.leftBehind();
      const target = new SnapshotImport(draft, opened.files, {
        writtenAt: stamp.now,
        revision: stamp.revision,
      });
      const failure = (file: string) => `${into}/${file} is not written`;
      const leavesData = await opened.leavesUserData();
      const outcome = await transfer(opened, target, {
        into,
        report,
        failure,
        isDiskFailure: isFileDiskFailure,
        leavesData,
      });
      const note = opened.pageSizeNote;
      if (note !== undefined && anythingMoved(outcome)) await draft.writeLine(NOTE_FILE, note);
      // Snapshots have no stop numbers, so their start would take the source's last stop for clean.
      if (anythingMoved(outcome) && opened.mayLackRows) await draft.writeLine(IN_USE_FILE, "");
      if (left.length > 0) report.note(`${from}: ${left.join(", ")} stay behind`);
      return { ...outcome, failed: outcome.failed + strays.length };
    });
  } finally {
    source?.close();
    lock?.abandon();
  }
}
