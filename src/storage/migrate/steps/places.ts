import { dirname } from "node:path/posix";
import { errorText } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import { FileDirectory } from "../../snapshot/files/directory.ts";
import { refuseForeignLog } from "../../damage/files/foreign_log.ts";
import { refuseUnfinishedDatabase } from "../../opening/unfinished.ts";

/** The side files that a SQLite database has while it is in use, or after a crash. */
export const BESIDE_DATABASE = ["-wal", "-shm", "-journal"];

/** The error that aborts a whole migration. */
export function refusal(sentence: string, cause?: unknown): StorageFailure {
  return new StorageFailure("failed", sentence, { cause });
}

export function sourceDirectory(path: string): FileDirectory {
  const found = lookAt(path);
  if (found === undefined) throw refusal(`${path} is not there; name the directory of snapshots`);
  if (!found.isDirectory) throw refusal(`${path} is no directory; name the directory of snapshots`);
  return new FileDirectory(path);
}

/** For a command, before it opens the database. */
export function sourceDatabase(path: string): void {
  existingDatabase(path);
  refuseForeignLog(path);
}

export function existingDatabase(path: string): void {
  const found = lookAt(path);
  if (found === undefined) {
    refuseUnfinishedDatabase(path);
    throw refusal(`${path} is not there; name the database file`);
  }
  if (!found.isFile) throw refusal(`${path} is no file; name the database file`);
}

export function freeForDatabase(path: string): void {
  for (const suffix of ["", ...BESIDE_DATABASE]) {
    if (lookAt(path + suffix) === undefined) continue;
    throw refusal(`${path + suffix} exists; name a database that does not, or remove it`);
  }
  const parent = dirname(path);
  if (lookAt(parent)?.isDirectory === true) return;
  throw refusal(`${path} cannot be created: there is no directory ${parent}`);
}

/** Returns undefined if the path does not exist. */
export function lookAt(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    // Other errors, such as a symlink loop or a missing permission, do not mean that the path is
    // free.
    throw refusal(`${path} cannot be looked at: ${errorText(error)}`, error);
  }
}
