/** Chooses the backup to restore. Where a choice could cost data unnoticed, it asks for a file. */
import { errorText } from "../../../platform/log/log.ts";
import { forShell } from "../../../platform/text/for_shell.ts";
import {
  backupFoldersBelow,
  backupsIn,
  foldersBeside,
  type FoundBackup,
  newestFirst,
  seriesOf,
} from "./find_backups.ts";
import { CannotCarry, type TellUser } from "./source.ts";
import { demandSound } from "./stores.ts";

export function chooseBackup(folder: string, data: string, tell: TellUser): string {
  const found = backupsIn(backupFoldersBelow(folder, tell), data);
  if (found.length === 0) {
    throw new Error(
      `${folder} has neither scheduled backups nor a saguin.yaml; mount the disk, or name a file`,
    );
  }
  const heads = newestOfEach(found);
  if (countDatabases(found) > 1) {
    throw askForFile(`${folder} has backups of several databases`, heads);
  }
  const [newest, ...older] = heads;
  if (
    older.some((it) => seriesOf(it.folder) !== seriesOf(newest.folder) || it.time > newest.time)
  ) {
    throw askForFile("several folders have backups, and it is unclear which are the newest", heads);
  }
  if (newest?.folder === folder) {
    const beside = newestOfEach(backupsIn(foldersBeside(folder), data));
    const later = beside.filter((it) =>
      it.database === newest.database && (newestFirst(it, newest) < 0 || it.time > newest.time)
    );
    if (later.length > 0) {
      throw askForFile(`the backups of ${folder} went on in another folder`, [...later, newest]);
    }
    for (const other of beside.filter((it) => it.database !== newest.database)) {
      tell(`Passed over ${other.path}: it is of another database.`);
    }
  }
  const chosen = firstSound(found, data, tell);
  if (chosen === undefined) {
    throw new Error(`${folder} has no sound backup; saguin --salvage may save a part of one`);
  }
  for (
    const other of older.filter((it) => it.folder !== chosen.folder && newestFirst(chosen, it) < 0)
  ) {
    tell(`Passed over ${other.folder}: its backups are older.`);
  }
  return chosen.path;
}

export function firstSound(
  backups: readonly FoundBackup[],
  data: string,
  tell: TellUser,
): FoundBackup | undefined {
  return backups.find(({ path }) => {
    try {
      demandSound(path, data);
      return true;
    } catch (error) {
      if (error instanceof CannotCarry) throw error;
      tell(`Passed over ${path}: ${errorText(error)}.`);
      return false;
    }
  });
}

/** Two providers can be created in the same millisecond. */
export function countDatabases(backups: readonly FoundBackup[]): number {
  return new Set(newestOfEach(backups).map((it) => `${it.provider} ${it.database}`)).size;
}

/** Returns the newest backup of each database in each folder. */
function newestOfEach(backups: readonly FoundBackup[]): FoundBackup[] {
  const known = backups.filter(({ database }) => database !== undefined);
  const groups = Map.groupBy(known, (it) => `${it.folder}/${it.provider} ${it.database}`);
  return [...groups.values()].map(([newest]) => newest);
}

export function timeInWords(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}

function askForFile(why: string, backups: readonly FoundBackup[]): Error {
  const lines = backups.map(({ path, provider, time, bytes }) =>
    `  ${forShell(path)}  (provider ${provider}, ${timeInWords(time)}, ${
      Math.ceil(bytes / 1024)
    } KiB)`
  );
  return new Error([`${why}; name one of these files after --from:`, ...lines].join("\n"));
}
