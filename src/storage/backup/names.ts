/** Builds and parses the file names of scheduled backups. */
import { percentDecoded } from "../../platform/text/decoding.ts";

export const BACKUP_WORKER = "saguin-backup";
export const SALVAGE_WORKER = "saguin-salvage";

/** Takes the place of `.db` in the name of the folder with a backup's files. */
export const FILES = ".files";

export interface BackupName {
  readonly name: string;
  /** Backups are ordered by this number and not by time, because the clock can be set back. */
  readonly sequence: number;
  /** When the backup began, in Unix milliseconds. */
  readonly time: number;
}

/** Formats Unix milliseconds for a file name, as in `20260131T235959Z`. */
export function fileTime(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]|\.\d+/g, "");
}

/** Returns a file name such as `disk-000012-20260131T235959Z.db`. */
export function backupName(provider: string, sequence: number, ms: number): string {
  return `${encodeURIComponent(provider)}-${String(sequence).padStart(6, "0")}-${fileTime(ms)}.db`;
}

const NAME = /^(.+)-(\d{6,15})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/;

/** Returns the provider's backups, or their companions with another `suffix`, oldest first. */
export function backupsAmong(
  names: readonly string[],
  provider: string,
  suffix = ".db",
): BackupName[] {
  return names.filter((name) => name.endsWith(suffix)).flatMap((name) => {
    const stem = name.slice(0, -suffix.length);
    const [, owner, sequence, year, month, day, hour, minute, second] = NAME.exec(stem) ?? [];
    const time = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
    if (owner !== encodeURIComponent(provider) || Number.isNaN(time)) return [];
    return [{ name, sequence: Number(sequence), time }];
  }).sort((a, b) => a.sequence - b.sequence);
}

/** Returns undefined if `name` is not that of a scheduled backup. */
export function providerOfBackup(name: string): string | undefined {
  const owner = name.endsWith(".db") ? NAME.exec(name.slice(0, -3))?.[1] : undefined;
  return owner && percentDecoded(owner);
}
