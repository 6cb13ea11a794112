/**
 * Adds a scheduled backup to its folder, on the backup's thread. The order makes a kill harmless: the
 * database, its files, the removal of older databases, and last the removal of files that have none.
 */
import { removeIfThere, syncDirectory } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { lookAt } from "../migrate/steps/places.ts";
import { PARTIAL } from "../opening/unfinished.ts";
import { type CopyCheck, type CopySummary, removePartial } from "./copy.ts";
import { roomOf } from "./capacity.ts";
import { type BackupName, backupName, backupsAmong, FILES } from "./names.ts";
import { createdAtOf, examineBackups } from "./origins.ts";
import { bytesToKeepFree, demandRoom, needsCompaction, surelyFits } from "./room.ts";
import { type ExaminedBackup, expendable, lastOfOthers, rotate } from "./rotation.ts";
import { filesFolderOf, type SiteFile, writeSiteFiles } from "./site_files.ts";

export interface ScheduledTarget {
  readonly provider: string;
  readonly directory: string;
  /** How many backups remain in the directory, the new one included, besides the spared ones. */
  readonly keep: number;
  /** The start time in Unix milliseconds, for the file name. */
  readonly time: number;
  readonly check: CopyCheck;
  /** The number of the last backup that is known to be of another database. */
  readonly lastOther?: number;
  readonly files?: readonly SiteFile[];
  /** The backup fails rather than leave the disk of one of these low on space. */
  readonly dataFolders?: readonly string[];
}

export interface MadeBackup extends CopySummary {
  readonly file: string;
  readonly sequence?: number;
  /** The backups of other or unknown databases that stay beyond `keep`. */
  readonly spared?: readonly ExaminedBackup[];
  /** True if the directory has a backup of another database. */
  readonly hasOthers?: boolean;
  /** Why the site's files were not written, or older ones not removed. */
  readonly filesError?: string;
}

/** A failure leaves at least `keep` of the older backups. */
export async function makeNext(
  database: string,
  target: ScheduledTarget,
  make: (file: string, keepFree: number, compacts: boolean) => Promise<MadeBackup>,
  checking: (part: string) => void,
): Promise<MadeBackup> {
  const { provider, directory, keep, time, lastOther, files, dataFolders = [] } = target;
  const names = namesIn(directory);
  const unfinished = names.filter((name) => name.includes(PARTIAL))
    .map((name) => name.slice(0, name.lastIndexOf(PARTIAL)));
  for (const { name } of backupsAmong(unfinished, provider)) {
    removePartial(`${directory}/${name}${PARTIAL}`);
  }
  const older = backupsAmong(names, provider);
  // Without a clock a name can repeat, and files that were left must not pass for the new backup's.
  const lastFiles = backupsAmong(names, provider, FILES).at(-1);
  const last = Math.max(older.at(-1)?.sequence ?? 0, lastFiles?.sequence ?? 0);
  // A gap keeps a salvage without `meta` from passing for the other database.
  const sequence = last + (last === lastOther && createdAtOf(database) === undefined ? 2 : 1);
  const next = { name: backupName(provider, sequence, time), sequence, time };
  const keepFree = bytesToKeepFree(directory, dataFolders);
  const left = makeRoom(target, older, () => surelyFits(database, directory, keepFree));
  const backupBytes = left.slice(-keep)
    .reduce((sum, { name }) => sum + roomOf(lookAt(`${directory}/${name}`)), 0);
  const compacts = needsCompaction(database, directory, backupBytes, keep, keepFree);
  const made = await make(`${directory}/${next.name}`, keepFree, compacts);
  let filesError = await failureOf(async () => {
    removeFolders(directory, backupsAmong(names, provider, FILES + PARTIAL));
    if (files === undefined) return;
    checking("the site's files");
    await demandRoom(directory, files.reduce((sum, { bytes }) => sum + bytes.length, 0), keepFree);
    writeSiteFiles(filesFolderOf(made.file), files);
  });
  const all = examine(target, [...left, next], () => checking("the older backups"));
  const { spared, removed } = rotate(all, keep);
  for (const { name } of removed) removeIfThere(`${directory}/${name}`);
  // No files go until newer ones are written.
  filesError ??= await failureOf(() => removeOrphans(target));
  const hasOthers = lastOfOthers(all, all.at(-1)!.database).length > 0;
  return { ...made, sequence, spared, hasOthers, filesError };
}

function failureOf(step: () => void | Promise<void>): Promise<string | undefined> {
  return Promise.try(step).then(() => undefined, errorText);
}

function namesIn(directory: string): string[] {
  return Array.from(Deno.readDirSync(directory), ({ name }) => name);
}

/** Once `backup_files` is off, no backup stays for the sake of its files. */
function examine(
  { directory, files }: ScheduledTarget,
  backups: readonly BackupName[],
  progress?: () => void,
): ExaminedBackup[] {
  const names = new Set(files && namesIn(directory));
  return examineBackups(directory, backups, progress)
    .map((each) => ({ ...each, hasFiles: names.has(filesFolderOf(each.name)) }));
}

/** Spared backups must not end all backups to a disk that was sized for `keep`. Returns those that stay. */
function makeRoom(
  target: ScheduledTarget,
  older: readonly BackupName[],
  fits: () => boolean,
): readonly BackupName[] {
  if (older.length <= target.keep || fits()) return older;
  let left = older;
  for (const { name } of expendable(examine(target, older), target.keep)) {
    removeIfThere(`${target.directory}/${name}`);
    left = left.filter((each) => each.name !== name);
    if (fits()) break;
  }
  return left;
}

function removeOrphans({ directory, provider }: ScheduledTarget): void {
  const names = namesIn(directory);
  const owned = new Set(backupsAmong(names, provider).map(({ name }) => filesFolderOf(name)));
  const orphans = backupsAmong(names, provider, FILES).filter(({ name }) => !owned.has(name));
  // A power cut must not bring a backup back with half of its files.
  if (orphans.length > 0) syncDirectory(directory);
  removeFolders(directory, orphans);
}

/** Newest first, so that an old folder which cannot be removed does not keep all later ones. */
function removeFolders(directory: string, folders: readonly BackupName[]): void {
  for (const { name } of folders.toReversed()) {
    Deno.removeSync(`${directory}/${name}`, { recursive: true });
  }
}
