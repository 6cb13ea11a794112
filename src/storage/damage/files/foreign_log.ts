/** Decides whether a write-ahead log belongs to the database beside it. */
import { behindLinks, inodeAt } from "../../../platform/files.ts";
import { isLocked } from "../../../platform/locked_files.ts";
import { StorageFailure } from "../../contract.ts";
import { isDamaged } from "../../sqlite/errors/result_codes.ts";
import { SALVAGING } from "../../opening/unfinished.ts";
import { holdsHeaderOfCopy, neverHadLog } from "./log_file.ts";
import {
  firstReadFailure,
  openToInspect,
  openWaiting,
  pragma,
  sizeOf,
} from "../../sqlite/workers/connection/connection.ts";
import { demandReadable, UnreadableBlock } from "./blocks.ts";

/**
 * Returns true if a log that is not empty lies beside `path`, and is not that database's. SQLite
 * would delete it if the database is missing, and otherwise apply it. Even if no commit is left in
 * it, SQLite would go on using it, and never note that in the database's header. Call this only on
 * the main thread, which knows the files that must not be opened.
 * @throws UnreadableBlock if that hides the answer
 */
export function hasForeignLog(path: string): boolean {
  try {
    if (isLocked(path) || Deno.statSync(`${path}-wal`).size === 0) return false;
    if (inodeAt(path) !== undefined) return neverHadLog(path) && !hasAdoptedLog(path);
    // A salvage moves the database away before its log, and the next start finishes that.
    return inodeAt(path + SALVAGING) === undefined;
  } catch (error) {
    if (isLeftToSqlite(error)) return false;
    throw error;
  }
}

/**
 * Early brokers went on with the log that they found beside a backup, so a kill left their own
 * commits in it. A file's times are only a hint, and so the two must also fit together.
 */
function hasAdoptedLog(path: string): boolean {
  const log = `${path}-wal`;
  const isWrittenSince = Number(Deno.statSync(log).mtime) > lastChangeOf(path);
  if (!isWrittenSince && !holdsHeaderOfCopy(log)) return false;
  if (fitsItsLog(path)) return true;
  // SQLite's check also fails if a read does.
  for (const file of [path, log]) demandReadable(file);
  return fitsItsLog(path);
}

/** A copy can keep its source's `mtime`, and the runtime gives `ctime` only in whole seconds. */
function lastChangeOf(path: string): number {
  const { ctime, mtime } = Deno.statSync(path);
  const second = Number(ctime);
  const written = Number(mtime);
  return written >= second ? written : second + 1_000;
}

function fitsItsLog(path: string): boolean {
  try {
    using database = openToInspect(path);
    return pragma(database, "integrity_check(1)").integrity_check === "ok";
  } catch (error) {
    // Whoever opens the database next reports any other error.
    return !isDamaged(error);
  }
}

/**
 * Moves an adopted log's commits into the database, so that the next connection begins a log of its
 * own and notes that in the header. SQLite does so when the last connection closes, if there is room.
 */
export function foldAdoptedLog(path: string): void {
  if (sizeOf(`${path}-wal`) === 0) return;
  try {
    if (!neverHadLog(path)) return;
  } catch (error) {
    if (isLeftToSqlite(error)) return;
    throw error;
  }
  using database = openWaiting(path);
  firstReadFailure(database);
}

/** Whoever opens the database next reports these errors, if they matter. */
export function isLeftToSqlite(error: unknown): boolean {
  const { NotFound, PermissionDenied, IsADirectory, NotADirectory } = Deno.errors;
  return [NotFound, PermissionDenied, IsADirectory, NotADirectory].some((kind) =>
    error instanceof kind
  );
}

/** @throws StorageFailure if reading the database would mix it with another one's commits */
export function refuseForeignLog(name: string): void {
  const path = behindLinks(name);
  const ask = () => {
    try {
      return hasForeignLog(path);
    } catch (error) {
      if (!(error instanceof UnreadableBlock)) throw error;
    }
  };
  // A block that fails twice is left to the caller, which may be a check or a salvage.
  if (!(ask() ?? ask())) return;
  throw new StorageFailure(
    "failed",
    `${path}-wal belongs to another database; start the broker, which sets it aside`,
  );
}
