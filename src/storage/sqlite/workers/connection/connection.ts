import type { DatabaseSync, DatabaseSyncOptions, StatementSync } from "node:sqlite";
import { behindLinks, ifThere, inodeAt } from "../../../../platform/files.ts";
import { errorText } from "../../../../platform/log/log.ts";
import { temporaryFolder } from "../../../../platform/temporary_folder.ts";
import { blockThread } from "../../../../platform/threads.ts";
import {
  isFailedRead,
  isFailedWrite,
  isReadOnly,
  SQLITE_BUSY,
  SQLITE_FULL,
  SQLITE_IOERR,
  SQLITE_IOERR_READ,
  sqliteCode,
  suggestsFailedRead,
} from "../../errors/result_codes.ts";
import type { Failure } from "../../../database/requests/messages.ts";
import { demandSameFiles, type OpenedFile } from "../../file/file_identity.ts";
import { PAGE_SIZE } from "../../file/page_size.ts";
import { cached } from "./statements.ts";
import { unlessLocked } from "../../../../platform/locked_files.ts";
import { refuseEmptied } from "../../../damage/files/log_file.ts";
import { advisedText, reportDamage, showsDamage } from "../../errors/damage.ts";
import { demandReadable, isOfBadSector } from "../../../damage/files/blocks.ts";
import { openDatabase } from "../../file/open_database.ts";

/** How long a statement waits when another program holds a lock. */
export const BUSY_TIMEOUT_MS = 5000;
const RETRY_EVERY_MS = 10;

/**
 * The size to which the write-ahead log file is truncated when SQLite starts to reuse it. Keeping a
 * large file makes commits faster: overwritten disk blocks flush twice as fast as new ones.
 */
export const LOG_KEPT_BYTES = 64 * 1024 * 1024;

/**
 * A row larger than this is inserted alone, and not in a multi-row INSERT. Every prepared statement
 * keeps a copy of its last bound values, so large rows in many statements would waste memory.
 */
export const ALONE_BYTES = 4096;

/**
 * The extended error code for a WAL index (`-shm` file) that cannot grow. SQLite does not report
 * that as a full disk.
 */
const SQLITE_IOERR_SHMSIZE = 4874;

/**
 * The error codes that mean that the database cannot be written, regardless of the rows in the
 * transaction.
 */
const CANNOT_WRITE = new Set([SQLITE_BUSY, 6, 7, 8, 10, SQLITE_FULL, 14, 26]);

export function cannotWrite(error: unknown): boolean {
  const code = sqliteCode(error);
  return code !== undefined && CANNOT_WRITE.has(code);
}

export function isFull(error: unknown): boolean {
  return sqliteCode(error) === SQLITE_FULL || cannotGrowLogIndex(error);
}

export function cannotGrowLogIndex(error: unknown): boolean {
  return (error as { errcode?: unknown } | undefined)?.errcode === SQLITE_IOERR_SHMSIZE;
}

/** Every failed request of a storage thread ends here, so this also reports damage. */
export function failureOf(error: unknown, filePath: string): Failure {
  reportDamage(error);
  const full = isFull(error);
  const text = advisedText(error);
  const why = isFailedRead(error) ? "; a read fails, so the file or its disk is damaged" : "";
  return {
    kind: full ? "full" : "failed",
    text: full ? `storage ${filePath}: no room left` : `storage ${filePath}: ${text}`,
    ...sqliteCode(error) === SQLITE_IOERR && { diskError: true },
    ...isFailedWrite(error) && { readOnly: true },
    ...sqliteCode(error) === SQLITE_BUSY && { lockTimeout: true },
    ...showsDamage(error) && { damage: `storage ${filePath}: ${errorText(error)}${why}` },
  };
}

/**
 * Use it for every file that another program may open. Even a reader locks others out for a moment:
 * the first connection while it rebuilds the log's index, and the last one while it removes the log.
 * See section 9 of https://sqlite.org/wal.html.
 */
export function openWaiting(filePath: string, options: DatabaseSyncOptions = {}): DatabaseSync {
  try {
    return openDatabase(filePath, { timeout: BUSY_TIMEOUT_MS, ...options });
  } catch (error) {
    // SQLite reads the file's header here, and the runtime drops the code of that failure.
    if (suggestsFailedRead(errorText(error))) Object(error).errcode ??= SQLITE_IOERR_READ;
    throw error;
  }
}

/**
 * Returns the new journal mode. The switch turns a read into a write, and SQLite does not wait for
 * another writer then, whatever the timeout.
 */
function switchToLog(database: DatabaseSync): unknown {
  const deadline = performance.now() + BUSY_TIMEOUT_MS;
  for (;;) {
    try {
      return pragma(database, "journal_mode=WAL").journal_mode;
    } catch (error) {
      if (sqliteCode(error) !== SQLITE_BUSY || performance.now() >= deadline) throw error;
      blockThread(RETRY_EVERY_MS);
    }
  }
}

/** The file must already exist. */
export function openForWriting(filePath: string, pageSize = PAGE_SIZE): DatabaseSync {
  const database = openWaiting(filePath);
  try {
    pragma(database, `page_size=${pageSize}`);
    const mode = switchToLog(database);
    if (mode !== "wal") throw new Error(`this filesystem admits no write-ahead log (${mode})`);
    pragma(database, "synchronous=NORMAL");
    pragma(database, "foreign_keys=1");
    // This clears deleted cells on pages that are written anyway, and leaves a wipe few pages to write.
    pragma(database, "secure_delete=FAST");
    // Checkpoints are scheduled separately, so that no commit has to run one.
    pragma(database, "wal_autocheckpoint=0");
    pragma(database, `journal_size_limit=${LOG_KEPT_BYTES}`);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

export function openForReading(filePath: string, files?: readonly OpenedFile[]): DatabaseSync {
  const database = openAgain(filePath, files);
  pragma(database, "query_only=1");
  return database;
}

/**
 * Opens a database for reading, even if another process is using it. The connection leaves the
 * database unchanged, and its mode depends on SQLite's `-wal` file:
 *
 * - If a `-wal` file with data exists, the mode is read-only. A read-write connection would
 *   checkpoint that file into the database when it closes.
 * - Otherwise the mode is read-write, with `query_only` set to forbid writes. A read-only
 *   connection would leave its temporary `-wal` and `-shm` files behind.
 */
export function openToInspect(path: string): DatabaseSync {
  const filePath = behindLinks(path);
  const database = openInPlace(filePath);
  if (!isReadOnly(firstReadFailure(database))) return database;
  database.close();
  return openCopy(filePath, "its folder is read-only", openInPlace);
}

/**
 * The query also makes SQLite open the write-ahead log. Returns the error if the query fails, or
 * else undefined.
 */
export function firstReadFailure(database: DatabaseSync): unknown {
  try {
    pragma(database, "user_version");
    return undefined;
  } catch (error) {
    return error;
  }
}

/**
 * Opens a temporary copy of a database. This is needed for a database in a read-only folder, where
 * SQLite cannot create its WAL files. SQLite's `immutable` option would avoid the copy, but this
 * runtime does not offer it.
 *
 * The copy is unlinked once it is open, so it disappears with the process.
 */
export function openCopy(
  filePath: string,
  why: string,
  open: (path: string) => DatabaseSync,
): DatabaseSync {
  let folder: string | undefined;
  try {
    folder = Deno.makeTempDirSync({ dir: temporaryFolder(), prefix: "saguin-" });
    const copy = `${folder}/copy.db`;
    Deno.copyFileSync(filePath, copy);
    if (sizeOf(filePath + "-wal") > 0) Deno.copyFileSync(filePath + "-wal", copy + "-wal");
    const database = open(copy);
    firstReadFailure(database);
    return database;
  } catch (error) {
    const mayPass = isOfBadSector(error);
    // The error of a copy does not say which of its two files has failed.
    if (mayPass) { for (const side of ["", "-wal"]) demandReadable(filePath + side); }
    const failure = new Deno.errors.InvalidData(
      `${why}, and a copy to read cannot be made: ${errorText(error)}; ` +
        "set TMPDIR to a folder with room for it",
    );
    throw Object.assign(failure, { mayPass });
  } finally {
    if (folder !== undefined) Deno.removeSync(folder, { recursive: true });
  }
}

/** Up to this size, copying a database takes about a second on an SD card. */
const MOST_COPIED_BYTES = 32 * 1024 * 1024;

/**
 * Opens a database for reading, and adds no file to its folder. SQLite cannot read a database without
 * its `-wal` and `-shm` files, and the broker could not use those of another user. So if they are
 * missing, a copy is read. A large database is read in place by its owner or root, for whom SQLite
 * makes these files with the right owner and removes them again.
 * @param avoidsCopy true to read a small database in that way too, unless its folder is read-only
 */
export function openLeavingNoFile(path: string, avoidsCopy = false): DatabaseSync {
  const filePath = behindLinks(path);
  refuseEmptied(filePath);
  if (sizeOf(`${filePath}-shm`) > 0 && inodeAt(`${filePath}-wal`) !== undefined) {
    return openWaiting(filePath, { readOnly: true });
  }
  const why = "no broker has it open";
  const { size } = Deno.statSync(filePath);
  const logged = sizeOf(`${filePath}-wal`);
  // If this user may not read the file, the error should say that.
  Deno.openSync(unlessLocked(filePath)).close();
  const isSmall = size + logged <= MOST_COPIED_BYTES;
  if (mayWriteAsOwner(filePath) && logged === 0 && (avoidsCopy || !isSmall)) {
    return isSmall ? openToInspect(filePath) : openInPlace(filePath);
  }
  if (isSmall) return openCopy(filePath, why, openInPlace);
  throw new Deno.errors.InvalidData(`${why}, and reading it would leave files beside it`);
}

/** Returns true for root, and for the owner of a writable file. */
export function mayWriteAsOwner(path: string): boolean {
  const { uid, mode } = Deno.statSync(path);
  return Deno.uid() === 0 || Deno.uid() === uid && (mode! & 0o200) !== 0;
}

/** Like `openToInspect`, but the first read fails where that would read a copy. */
export function openInPlace(filePath: string, isInUse = false): DatabaseSync {
  refuseEmptied(filePath);
  const readOnly = isInUse || sizeOf(filePath + "-wal") > 0;
  const database = openWaiting(filePath, { readOnly });
  try {
    pragma(database, "query_only=1");
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Returns the size of a file in bytes, or 0 if it does not exist. */
export function sizeOf(path: string): number {
  return ifThere(() => Deno.statSync(path).size) ?? 0;
}

export function openForCheckpoints(filePath: string, files?: readonly OpenedFile[]): DatabaseSync {
  const database = openAgain(filePath, files);
  try {
    pragma(database, "synchronous=NORMAL");
    pragma(database, "wal_autocheckpoint=0");
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Runs a pragma and returns its first row, or an empty object. It uses a prepared statement,
 * because errors from `exec` do not carry SQLite's error code.
 */
export function pragma(database: DatabaseSync, text: string): Record<string, unknown> {
  return cached(database, `PRAGMA ${text}`).get() ?? {};
}

/** Reads a pragma whose value is one number, such as `page_count`. */
export function pragmaNumber(database: DatabaseSync, name: string): number {
  return Number(pragma(database, name)[name]);
}

export type Statements<Texts> = { readonly [Name in keyof Texts]: StatementSync };

export function prepareAll<Texts extends Readonly<Record<string, string>>>(
  database: DatabaseSync,
  texts: Texts,
  prepare = (database: DatabaseSync, sql: string) => database.prepare(sql),
): Statements<Texts> {
  const prepared = Object.entries(texts).map(([name, sql]) => [name, prepare(database, sql)]);
  return Object.fromEntries(prepared);
}

/**
 * Opens another connection to the database that the writer thread already has open.
 *
 * Someone may have put a different file at the database's path in the meantime. Closing the new
 * connection would then copy our write-ahead log into that wrong file. So this function throws if a
 * file was replaced. It checks before the first read, because SQLite opens the log only at that
 * read.
 * @param files the path and inode of each file that the writer thread has open
 */
function openAgain(filePath: string, files: readonly OpenedFile[] = []): DatabaseSync {
  demandSameFiles(files);
  refuseEmptied(filePath);
  const database = openWaiting(filePath);
  try {
    demandSameFiles(files);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}
