/** Tells SQLite's errors apart by their result codes. */

export const SQLITE_ERROR = 1;
export const SQLITE_BUSY = 5;
const SQLITE_READONLY = 8;
export const SQLITE_IOERR = 10;
export const SQLITE_CORRUPT = 11;
export const SQLITE_FULL = 13;
const SQLITE_CANTOPEN = 14;
export const SQLITE_TOOBIG = 18;
export const SQLITE_CONSTRAINT = 19;
export const SQLITE_MISMATCH = 20;
export const SQLITE_NOTADB = 26;
/** A read has failed with any error but EIO, ENXIO and ERANGE, such as EBADMSG. */
export const SQLITE_IOERR_READ = 266;
/** A read has failed with one of those three. A running statement reports SQLITE_CORRUPT instead. */
const SQLITE_IOERR_CORRUPTFS = 8458;
/** A write has failed with any error but ENOSPC. SQLite does not tell EROFS from EIO. */
const SQLITE_IOERR_WRITE = 778;

/** What SQLite says after a failed read, in an error or in a finding of its checks. */
const WORDS_OF_FAILED_READ = /disk image is malformed|disk I\/O error|to get (the )?page/;

/** Returns the primary result code of a SQLite error, or undefined for other errors. */
export function sqliteCode(error: unknown): number | undefined {
  const code = (error as { errcode?: unknown } | undefined)?.errcode;
  return typeof code === "number" ? code & 0xff : undefined;
}

export function isDamaged(error: unknown): boolean {
  return sqliteCode(error) === SQLITE_CORRUPT || isFailedRead(error);
}

/** The file system has failed a read. That may be a bad block, or may pass. */
export function isFailedRead(error: unknown): boolean {
  return [SQLITE_IOERR_READ, SQLITE_IOERR_CORRUPTFS].includes(Object(error).errcode) ||
    error instanceof Error && isFailedRead(error.cause);
}

/**
 * Returns true if a failed read may be behind an error, so that a second try may work. An error of
 * the broker's own can give the answer in a field of this name.
 */
export function mayPass(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return Object(error).mayPass ?? (isDamaged(error) || mayPass(error.cause));
}

/** Like `mayPass`, for an error of which only the text has come from another thread. */
export function suggestsFailedRead(text: string): boolean {
  return WORDS_OF_FAILED_READ.test(text);
}

export function isFailedWrite(error: unknown): boolean {
  return Object(error).errcode === SQLITE_IOERR_WRITE || sqliteCode(error) === SQLITE_READONLY;
}

export function isReadOnly(error: unknown): boolean {
  const code = sqliteCode(error);
  return code === SQLITE_READONLY || code === SQLITE_CANTOPEN ||
    error instanceof Deno.errors.PermissionDenied || /\(os error 30\)/.test(String(error));
}
