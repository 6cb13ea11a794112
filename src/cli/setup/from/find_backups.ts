/** Finds the scheduled backups on a disk, and orders them. */
import { basename, dirname, join } from "node:path/posix";
import { reason } from "../../../config/walk.ts";
import { backupsAmong, providerOfBackup } from "../../../storage/backup/names.ts";
import { createdAtOf, examineBackups } from "../../../storage/backup/origins.ts";
import type { ExaminedBackup } from "../../../storage/backup/rotation.ts";
import type { TellUser } from "./source.ts";
import { readingDatabase } from "./stores.ts";

/** This reaches `var/backups/saguin` on an old card, and does not search all of a large disk. */
const SEARCHED_DEPTH = 3;

export interface FoundBackup extends ExaminedBackup {
  readonly provider: string;
  readonly folder: string;
  readonly path: string;
}

export function backupFoldersBelow(
  folder: string,
  tell: TellUser,
  depth = SEARCHED_DEPTH,
): string[] {
  let entries: Deno.DirEntry[];
  try {
    entries = [...Deno.readDirSync(folder)];
  } catch (error) {
    tell(`Passed over ${folder}: ${reason(error)}.`);
    return [];
  }
  // Desktops keep deleted files in hidden folders.
  const below = entries.filter(({ name, isDirectory }) => isDirectory && !/^[.$]/.test(name));
  return [
    ...entries.some(({ name }) => providerOfBackup(name) !== undefined) ? [folder] : [],
    ...depth === 0
      ? []
      : below.flatMap(({ name }) => backupFoldersBelow(join(folder, name), tell, depth - 1)),
  ];
}

/** After each restore the backups go on in a new folder: `saguin`, then `saguin-2` and `saguin-3`. */
export function seriesOf(folder: string): string {
  return folder.replace(/(-\d+)+$/, "");
}

/** Returns the other folders of the series. */
export function foldersBeside(folder: string): string[] {
  return [...Deno.readDirSync(dirname(folder))]
    .filter(({ name, isDirectory }) => isDirectory && name !== basename(folder))
    .map(({ name }) => join(dirname(folder), name))
    .filter((other) => seriesOf(other) === seriesOf(folder));
}

/** Goes by the numbers of folders and backups, since a clock can be wrong. */
export function newestFirst(a: FoundBackup, b: FoundBackup): number {
  const [first, second] = [a, b].map(({ folder }) =>
    folder.replace(/\d+/g, (n) => n.padStart(20, "0"))
  );
  return first === second ? b.sequence - a.sequence : first < second ? 1 : -1;
}

/** Returns the newest first. A link counts as a backup of no known database. */
export function backupsIn(folders: readonly string[], data: string): FoundBackup[] {
  const createdAt = (path: string) => readingDatabase(path, data, createdAtOf);
  return folders.flatMap((folder) => {
    const entries = [...Deno.readDirSync(folder)];
    const files = entries.filter(({ isFile }) => isFile).map(({ name }) => name);
    const others = entries.filter(({ isFile }) => !isFile).map(({ name }) => name);
    const providers = new Set(entries.flatMap(({ name }) => providerOfBackup(name) ?? []));
    return [...providers].flatMap((provider) =>
      [
        ...examineBackups(folder, backupsAmong(files, provider), undefined, createdAt),
        ...backupsAmong(others, provider).map((backup) => ({ ...backup, bytes: 0 })),
      ].map((backup: ExaminedBackup) => ({
        ...backup,
        provider,
        folder,
        path: join(folder, backup.name),
      }))
    );
  }).sort(newestFirst);
}
