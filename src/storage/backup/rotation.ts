/** Decides which backups stay. Lists are in the order of the backups' numbers; times play no part. */
import type { BackupName } from "./names.ts";

/** Enough for three spared backups, and the one whose turn has come. */
const MOST_UNREAD = 4;

export interface ExaminedBackup extends BackupName {
  readonly bytes: number;
  /** Equal for the backups of one database, and undefined if the file is none or cannot be read. */
  readonly database?: string;
  /** Why the file cannot be read. */
  readonly error?: string;
  readonly hasFiles?: boolean;
}

/** Returns the last backup of each database but `own`. */
export function lastOfOthers(
  all: readonly ExaminedBackup[],
  own: string | undefined,
): ExaminedBackup[] {
  const last = new Map(all.map((backup) => [backup.database, backup]));
  last.delete(own);
  last.delete(undefined);
  return all.filter((backup) => last.get(backup.database) === backup);
}

/** Of equal ones it returns the first, since a later database may have begun empty in its place. */
export function largestOf(backups: readonly ExaminedBackup[]): ExaminedBackup {
  return backups.reduce((largest, each) => each.bytes > largest.bytes ? each : largest);
}

/** A board that loses its database at every start must not fill the disk with their backups. */
export function firstLargestAndLatest(backups: readonly ExaminedBackup[]): ExaminedBackup[] {
  if (backups.length <= 3) return [...backups];
  return [backups[0], largestOf(backups.slice(1, -1)), backups.at(-1)!];
}

/**
 * Divides the backups beyond the newest `keep`.
 * @param all ends with the backup that was just made
 */
export function rotate(
  all: readonly ExaminedBackup[],
  keep: number,
): { spared: ExaminedBackup[]; removed: ExaminedBackup[] } {
  const beyond = all.slice(0, -keep);
  const others = lastOfOthers(all, all.at(-1)!.database).filter((each) => beyond.includes(each));
  // A read that fails once must not cost a spared backup its place.
  const unread = beyond.filter(({ error }) => error !== undefined);
  const doubtful = unread.filter((each, i) => i < MOST_UNREAD - 1 || each === unread.at(-1));
  const spared = [...firstLargestAndLatest(others), ...doubtful];
  const staying = [...spared, ...all.slice(-keep)];
  staying.push(...lastWithFiles(all, staying));
  return { spared, removed: beyond.filter((each) => !staying.includes(each)) };
}

/** Returns the last backup with files for each database that is among `staying`. */
function lastWithFiles(all: readonly ExaminedBackup[], staying = all): ExaminedBackup[] {
  return lastOfOthers(all.filter(({ hasFiles }) => hasFiles), undefined)
    .filter(({ database }) => staying.some((each) => each.database === database));
}

/**
 * Returns the backups that may go before a new one is made, so that the spared ones need no room of
 * their own. At least `keep` stay, with the last of each database and all that cannot be read.
 * One that stayed for its files goes last.
 */
export function expendable(all: readonly ExaminedBackup[], keep: number): ExaminedBackup[] {
  const last = lastOfOthers(all, undefined);
  const withFiles = lastWithFiles(all);
  return all.filter((each) => each.error === undefined && !last.includes(each))
    .sort((a, b) => Number(withFiles.includes(a)) - Number(withFiles.includes(b)))
    .slice(0, Math.max(0, all.length - keep));
}
