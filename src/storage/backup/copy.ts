/** Makes a consistent and checked copy of a SQLite database, also while a broker writes to it. */
import { dirname } from "node:path/posix";
import type { DatabaseSync } from "node:sqlite";
import { inheritOwner } from "../../platform/file_owner.ts";
import { behindLinks, removeIfThere, syncDirectory } from "../../platform/files.ts";
import { checkDatabase } from "../damage/check/check_database.ts";
import { checkFilePages } from "../damage/check/file_pages.ts";
import type { CheckedCounts, CheckReport } from "../damage/check/report.ts";
import { STOP_NUMBERS } from "../database/start/stop_numbers.ts";
import {
  BESIDE_DATABASE,
  existingDatabase,
  freeForDatabase,
  refusal,
} from "../migrate/steps/places.ts";
import { countFailedChecksums } from "../sqlite/checksums/tables.ts";
import {
  openInPlace,
  openToInspect,
  pragma,
  pragmaNumber,
} from "../sqlite/workers/connection/connection.ts";
import { schemaFault } from "../sqlite/workers/schema/schema.ts";
import { PARTIAL } from "../opening/unfinished.ts";
import { copyFiles } from "./files_copy.ts";
import { copiedBytesOf, type UsedPages, usedPagesOf } from "./free_pages.ts";
import { readStep, STEP_BYTES } from "./lasting_reader.ts";
import { repeatingAfterPause } from "../damage/files/second_read.ts";
import { leftBesideHoles, spaceCheck } from "./room.ts";
import { BrokenFreeList, wipeClosedFile } from "../sqlite/wiping/file_remains.ts";
import { WIPE_DUE } from "../sqlite/wiping/wipe_scheduler.ts";
import { openDatabase } from "../sqlite/file/open_database.ts";

/** On NFS and SMB, a lock on the copy itself would exclude SQLite's own locks. */
const LOCK = ".lock";

/** A callback can throw an error to cancel the backup. */
export interface CopyProgress {
  copied(bytes: number, total: number): void;
  /** The source database is already closed when this is called. */
  checking(part: string): void;
  /** Has another thread copy the files, which a process that uses the database itself must do. */
  copyFiles?(
    source: string,
    partial: string,
    bytes: number,
    keepFree: number,
    used?: UsedPages,
  ): Promise<void>;
  /** Lets the copy leave out the free pages, if there are many. It is called before they are sought. */
  compacting?(bytes: number): void;
  /** The source is then never read through a temporary copy, whose making would drop its locks. */
  readonly inBroker?: boolean;
  /** The copy fails rather than leave fewer bytes free on its disk. */
  readonly keepFree?: number;
}

/**
 * `pages` checks only the structure of a copy's file, and `full` all that `--check-storage` does but
 * for checksums. `checksums` also counts those that fail.
 */
export type CopyCheck = "checksums" | "full" | "pages";

/** A check of only the pages has no counts. */
export interface CopySummary extends Partial<CheckedCounts> {
  readonly bytes: number;
  readonly failedChecksums?: number;
}

/**
 * Copies the database `source` to the new file `target`, which only its owner can read. The copy
 * holds every transaction that was committed before the call. The check blocks the thread.
 *
 * @param write fills the empty file, by default with the pages of `source`
 * @throws StorageFailure, or an error of SQLite or the operating system. `target` is then absent.
 */
export async function backUp(
  source: string,
  target: string,
  progress: CopyProgress,
  kind: CopyCheck = "full",
  write?: (partial: string) => void,
): Promise<CopySummary> {
  existingDatabase(source);
  freeForDatabase(target);
  if (target.endsWith(PARTIAL)) {
    throw refusal(`${PARTIAL} marks an unfinished copy; name another file`);
  }
  const real = Deno.realPathSync(source);
  const wanted = `${Deno.realPathSync(dirname(target))}/${target.split("/").at(-1)}`;
  if (
    [...BESIDE_DATABASE, ".lock", ".disk-reserve", WIPE_DUE].some((side) => real + side === wanted)
  ) {
    throw refusal(`the broker needs the name ${target} for itself; name another file`);
  }
  const install = (partial: string) => {
    freeForDatabase(target);
    Deno.renameSync(partial, target);
  };
  return await copyChecked(source, target, progress, install, kind, write);
}

/**
 * Copies the database `source` to a temporary file beside `target`, and checks that file. Then
 * calls `install`, which must rename the temporary file to `target`. Removes the temporary file if
 * a step fails.
 */
export async function copyChecked(
  source: string,
  target: string,
  progress: CopyProgress,
  install: (partial: string) => void,
  kind: CopyCheck = "full",
  write = (partial: string): void | Promise<void> => copyPages(source, partial, progress),
): Promise<CopySummary> {
  const partial = target + PARTIAL;
  if (source.endsWith(PARTIAL) || behindLinks(source).endsWith(PARTIAL)) {
    throw refusal(`${source} is left from a copy that did not finish; name another file`);
  }
  using _lock = lockPartial(partial);
  try {
    using file = Deno.openSync(partial, { createNew: true, write: true, mode: 0o600 });
    await write(partial);
    progress.checking("the copy");
    leaveWalMode(partial);
    wipe(partial);
    const counts = check(source, partial, progress, kind);
    removeStopNumbers(partial);
    file.syncSync();
    install(partial);
    removeIfThere(partial + LOCK);
    syncDirectory(dirname(target));
    return { ...counts, bytes: file.statSync().size };
  } catch (error) {
    removePartial(partial);
    throw error;
  }
}

export function removePartial(partial: string): void {
  for (const suffix of [...BESIDE_DATABASE, "", LOCK]) removeIfThere(partial + suffix);
}

/** Fails if another backup is writing `partial`, and otherwise removes what a killed one has left. */
function lockPartial(partial: string): Deno.FsFile {
  const lock = Deno.openSync(partial + LOCK, { create: true, write: true, mode: 0o600 });
  try {
    // After a kill, the folder's owner must be able to run the command again.
    inheritOwner(partial + LOCK);
    if (!lock.tryLockSync(true)) throw refusal(`another process is writing ${partial}`);
    for (const suffix of [...BESIDE_DATABASE, ""]) removeIfThere(partial + suffix);
    return lock;
  } catch (error) {
    lock.close();
    throw error;
  }
}

/** This thread must not touch the target's disk while it has the source open, as that may hang. */
async function copyPages(source: string, partial: string, progress: CopyProgress): Promise<void> {
  const real = behindLinks(source);
  const requireSpace = spaceCheck(real, dirname(partial), progress.keepFree);
  const leftBeside = progress.compacting ? leftBesideHoles(real, dirname(partial)) : 0;
  const { database, total } = await repeatingAfterPause(() =>
    beginReading(progress.inBroker ? openInPlace(real) : openToInspect(source), source)
  );
  using _reading = database;
  const { compacting } = progress;
  const used = compacting && usedPagesOf(database, () => compacting(total));
  const bytes = used ? copiedBytesOf(used) : total;
  requireSpace(bytes);
  const keepFree = Math.max(progress.keepFree ?? 0, used ? Math.min(bytes / 2, leftBeside) : 0);
  progress.copied(0, total);
  if (progress.copyFiles === undefined) {
    using file = Deno.openSync(real);
    const buffer = new Uint8Array(STEP_BYTES);
    await copyFiles(
      (at) => readStep(file, at, buffer),
      real,
      partial,
      (bytes) => progress.copied(Math.min(bytes, total), total),
    );
  } else await progress.copyFiles(real, partial, total, keepFree, used);
  progress.copied(total, total);
}

/** Begins a read transaction and returns the size in bytes, or closes the database and throws. */
function beginReading(
  database: DatabaseSync,
  source: string,
): { database: DatabaseSync; total: number } {
  try {
    database.prepare("BEGIN").run();
    const fault = schemaFault(database);
    if (fault === "new") throw refusal(`${source} is empty; name a database of saguin`);
    if (fault !== undefined) throw refusal(`${source}: ${fault}`);
    const pageSize = pragmaNumber(database, "page_size");
    return { database, total: pragmaNumber(database, "page_count") * pageSize };
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Applies the copied write-ahead log. Without WAL mode, a backup can be read from a read-only disk, and
 * reading it creates no extra files. A broker switches the file back to WAL when it opens it.
 */
function leaveWalMode(path: string): void {
  using database = openDatabase(path);
  pragma(database, "journal_mode=DELETE");
}

/** The broker may not have wiped the source yet. The check follows, so it covers the wipe too. */
function wipe(partial: string): void {
  try {
    wipeClosedFile(partial);
  } catch (error) {
    // The check has better words for it.
    if (!(error instanceof BrokenFreeList)) throw error;
  }
}

/** By the time that a copy is used, a broker may have run on its source. */
function removeStopNumbers(path: string): void {
  using database = openDatabase(path);
  pragma(database, "journal_mode=MEMORY");
  // A copy that began just before a checkpoint has the mark that it needs a log.
  pragma(database, "application_id=0");
  database.prepare("DELETE FROM positions WHERE channel = ?").run(STOP_NUMBERS);
}

/** Throws at the first damage found. */
function check(
  source: string,
  partial: string,
  progress: CopyProgress,
  kind: CopyCheck,
): Omit<CopySummary, "bytes"> {
  const report: CheckReport = {
    finding(sentence) {
      throw refusal(
        `the copy fails its check: ${sentence.replaceAll(partial, "the copy")}; ` +
          `run saguin --check-storage ${source}`,
      );
    },
    // A copy with a garbled note can be restored, and is better than none.
    survivable() {},
    // A note is no damage. The broker logs the same warning when it opens the database.
    note() {},
    progress: (part) => progress.checking(part),
  };
  if (kind === "pages" && checkFilePages(partial, report)) return {};
  // One garbled message must not stop all backups. It fails its checksum in the copy too.
  const counts = checkDatabase(partial, report, { checksums: false });
  if (kind !== "checksums") return counts;
  progress.checking("checksums");
  using database = openToInspect(partial);
  return { ...counts, failedChecksums: countFailedChecksums(database) };
}
