/** What the broker remembers of its salvages. It is a file, since the database cannot be trusted. */
import { basename, dirname } from "node:path/posix";
import { inheritOwner } from "../../../platform/file_owner.ts";
import { inodeAt, replaceFile } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log/log.ts";
import { measureDiskSync } from "../../../platform/free_space.ts";
import { sizeOf } from "../../sqlite/workers/connection/connection.ts";

/** Power cuts may interrupt many attempts, but one that kills the process must not go on for ever. */
const MOST_ATTEMPTS = 20;

/** A disk that damages more files than this in a day is beyond help. */
export const MOST_SALVAGES = 3;

/** The new database needs room for its write-ahead log too. */
const SPARE_BYTES = 1024 * 1024;

/** Stands for `damaged` if no file is known to be damaged. */
export const NO_INODE = -1;

export interface SalvageHistory {
  /** The inode of the file in which damage was met, or `NO_INODE`. A copy may have been written over it since. */
  readonly damaged: number;
  /** Why the last salvage of that file failed, or an empty text. */
  readonly failure: string;
  /** The recent stops for a salvage, and beginnings of one. */
  readonly attempts: number;
  /** The recent salvages that came to an end, good or bad. */
  readonly salvages: number;
  /** The running time since the last attempt. The wall clock of a gateway can be anything. */
  readonly ranMs: number;
  /** The running time since a start found a damaged -wal, while its alert lasts. */
  readonly sinceLostCommitsMs?: number;
  /** The same for a -wal that was missing. */
  readonly sinceMissingLogMs?: number;
  /** Newest first. */
  readonly reports: readonly LossReport[];
}

export interface LossReport {
  /** The name of the folder with the files that were set aside. */
  readonly kept: string;
  readonly lost: string;
  /** True if only the log of another database was set aside. */
  readonly isOfLog?: boolean;
}

const NO_HISTORY: SalvageHistory = {
  damaged: NO_INODE,
  failure: "",
  attempts: 0,
  salvages: 0,
  ranMs: 0,
  reports: [],
};

const fileOf = (path: string) => `${path}.salvage.json`;

export function readHistory(path: string): SalvageHistory {
  try {
    const read: SalvageHistory = JSON.parse(Deno.readTextFileSync(fileOf(path)));
    const { damaged, attempts, salvages, ranMs, failure, reports } = read;
    const texts = [failure, ...reports.flatMap(({ kept, lost }) => [kept, lost])];
    const times = [ranMs, read.sinceLostCommitsMs ?? 0, read.sinceMissingLogMs ?? 0];
    const isValid = [damaged, attempts, salvages, ...times].every(Number.isFinite) &&
      texts.every((text) => typeof text === "string");
    if (!isValid) throw new Error("a value is missing");
    const isSameFile = damaged === inodeAt(path);
    return isSameFile ? read : { ...read, damaged: NO_INODE, failure: "" };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return NO_HISTORY;
    // Without its counts, the broker could stop again and again.
    const failure = `${basename(fileOf(path))} cannot be read: ${errorText(error)}`;
    return { ...NO_HISTORY, attempts: 1, failure };
  }
}

export function writeHistory(path: string, history: SalvageHistory): void {
  const bytes = new TextEncoder().encode(JSON.stringify(history) + "\n");
  replaceFile(fileOf(path), bytes, 0o640, inheritOwner);
}

/**
 * Returns the reason why a start would not try a salvage, if there is one.
 * @param isReset true if the file will only be set aside. That needs no room, and is the only way to run.
 */
export function obstacleAtStart(
  path: string,
  history: SalvageHistory,
  isReset: boolean,
): string | undefined {
  const isOutOfAttempts = history.attempts >= MOST_ATTEMPTS;
  const isOutOfSalvages = history.salvages >= MOST_SALVAGES && !isReset;
  if (isOutOfAttempts || isOutOfSalvages) {
    const why = history.failure || "it was tried too often, so check the disk";
    return `${why}; remove ${basename(fileOf(path))} and restart to try again`;
  }
  if (isReset) return undefined;
  const needed = sizeOf(path) + sizeOf(`${path}-wal`) + SPARE_BYTES;
  const { available } = measureDiskSync(dirname(path));
  return available < needed ? "the disk has no room for a copy" : undefined;
}
