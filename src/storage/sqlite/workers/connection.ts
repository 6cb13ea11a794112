import { DatabaseSync, type StatementSync } from "node:sqlite";
import { behindLinks } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log.ts";
import { isReadOnly, sqliteCode } from "../../lock.ts";
import type { Failure } from "../../database/messages.ts";
import { PAGE_SIZE } from "./schema.ts";

/** How long a statement waits for an outside program that holds the write lock. */
export const BUSY_TIMEOUT_MS = 5000;

/**
 * The log file is cut to this many bytes after it started again from its beginning; below it, its
 * blocks are written over, which costs a flush half of what new blocks cost.
 */
export const LOG_KEPT_BYTES = 64 * 1024 * 1024;

/** A statement keeps a copy of what was last bound to it, so larger rows all go through the same one. */
export const ALONE_BYTES = 4096;

export const SQLITE_BUSY = 5;
const SQLITE_FULL = 13;
/** The extended code for an index of the log that cannot grow, which SQLite does not report as full. */
const SQLITE_IOERR_SHMSIZE = 4874;

/** Codes that say the transaction could not be written, whoever was in it. */
const CANNOT_WRITE = new Set([SQLITE_BUSY, 6, 7, 8, 10, 11, SQLITE_FULL, 14, 26]);

/** Whether an error is the file's and not that of the row that met it. */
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

/** A failed statement as the sentence a client or an operator reads. */
export function failureOf(error: unknown, filePath: string): Failure {
  const full = isFull(error);
  const text = errorText(error);
  return {
    kind: full ? "full" : "failed",
    text: full ? `storage ${filePath}: no room left` : `storage ${filePath}: ${text}`,
  };
}

/** Opens the one connection that writes. The file exists; the log mode is set with the rest. */
export function openForWriting(filePath: string, pageSize = PAGE_SIZE): DatabaseSync {
  const database = new DatabaseSync(filePath, { timeout: BUSY_TIMEOUT_MS });
  try {
    pragma(database, `page_size=${pageSize}`);
    const mode = pragma(database, "journal_mode=WAL").journal_mode;
    if (mode !== "wal") throw new Error(`this filesystem admits no write-ahead log (${mode})`);
    pragma(database, "synchronous=NORMAL");
    pragma(database, "foreign_keys=1");
    // The keeper copies, the writer resets in a turn of its own: no commit waits for either.
    pragma(database, "wal_autocheckpoint=0");
    pragma(database, `journal_size_limit=${LOG_KEPT_BYTES}`);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Opens a connection that reads; one per read worker. */
export function openForReading(filePath: string): DatabaseSync {
  const database = new DatabaseSync(filePath, { timeout: BUSY_TIMEOUT_MS });
  pragma(database, "query_only=1");
  return database;
}

/**
 * Opens a file that somebody else may be using, or that has to stay as it is, to read it. Where a log lies
 * beside it the last one out would copy it in: there the connection may write nothing at all. Where none
 * does, SQLite takes away at the close what it put beside the file.
 */
export function openToLook(path: string): DatabaseSync {
  const filePath = behindLinks(path);
  const database = openInPlace(filePath);
  if (!isReadOnly(firstReadFailure(database))) return database;
  database.close();
  return openCopy(filePath, "its folder is read-only", openInPlace);
}

/** The first read opens the log. Damage that it meets is met again by the caller, who reports it. */
function firstReadFailure(database: DatabaseSync): unknown {
  try {
    pragma(database, "user_version");
    return undefined;
  } catch (error) {
    return error;
  }
}

/**
 * SQLite reads a file in WAL mode only where it may write beside it, and this runtime has no way to say
 * `immutable`. The copy loses its name once it is open, so that it goes with the process.
 */
export function openCopy(
  filePath: string,
  why: string,
  open: (path: string) => DatabaseSync,
): DatabaseSync {
  let folder: string | undefined;
  try {
    folder = Deno.makeTempDirSync({ prefix: "saguin-" });
    const copy = `${folder}/copy.db`;
    Deno.copyFileSync(filePath, copy);
    if (sizeOf(filePath + "-wal") > 0) Deno.copyFileSync(filePath + "-wal", copy + "-wal");
    const database = open(copy);
    firstReadFailure(database);
    return database;
  } catch (error) {
    throw new Deno.errors.InvalidData(
      `${why}, and a copy to read cannot be made: ${errorText(error)}; ` +
        "set TMPDIR to a folder with room for it",
    );
  } finally {
    if (folder !== undefined) Deno.removeSync(folder, { recursive: true });
  }
}

function openInPlace(filePath: string): DatabaseSync {
  const readOnly = sizeOf(filePath + "-wal") > 0;
  const database = new DatabaseSync(filePath, { readOnly, timeout: BUSY_TIMEOUT_MS });
  try {
    pragma(database, "query_only=1");
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Bytes of a file; 0 when there is none. */
export function sizeOf(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
}

/** Opens the keeper's connection, which copies the log into the file and writes nothing else. */
export function openForKeeping(filePath: string): DatabaseSync {
  const database = new DatabaseSync(filePath, { timeout: BUSY_TIMEOUT_MS });
  pragma(database, "synchronous=NORMAL");
  pragma(database, "wal_autocheckpoint=0");
  return database;
}

/** A statement whose rows are arrays: the cheapest form, for rows that are packed at once. */
export function arraysOf(database: DatabaseSync, sql: string): StatementSync {
  const statement = database.prepare(sql);
  // In this runtime, and not yet in its types.
  (statement as StatementSync & { setReturnArrays(on: boolean): void }).setReturnArrays(true);
  return statement;
}

/** Runs a pragma; its row, or an empty one. Prepared, since only then do errors carry their code. */
export function pragma(database: DatabaseSync, text: string): Record<string, unknown> {
  return database.prepare(`PRAGMA ${text}`).get() ?? {};
}

/** Prepared statements under the names of their texts. */
export type Statements<Texts> = { readonly [Name in keyof Texts]: StatementSync };

export function prepareAll<Texts extends Readonly<Record<string, string>>>(
  database: DatabaseSync,
  texts: Texts,
): Statements<Texts> {
  const prepared = Object.entries(texts).map(([name, sql]) => [name, database.prepare(sql)]);
  return Object.fromEntries(prepared);
}
