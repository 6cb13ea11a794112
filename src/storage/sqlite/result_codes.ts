/** Tells SQLite's errors apart by their result codes. */

export const SQLITE_ERROR = 1;
export const SQLITE_BUSY = 5;
const SQLITE_READONLY = 8;
export const SQLITE_CORRUPT = 11;
export const SQLITE_FULL = 13;
const SQLITE_CANTOPEN = 14;
export const SQLITE_TOOBIG = 18;
export const SQLITE_CONSTRAINT = 19;
export const SQLITE_MISMATCH = 20;
export const SQLITE_NOTADB = 26;
/**
 * SQLite takes EIO for damage. It gives this extended code to other failed reads, such as the EBADMSG
 * of a file system that has found a wrong checksum.
 */
const SQLITE_IOERR_READ = 266;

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
  return Object(error).errcode === SQLITE_IOERR_READ ||
    error instanceof Error && isFailedRead(error.cause);
}

export function isReadOnly(error: unknown): boolean {
  const code = sqliteCode(error);
  return code === SQLITE_READONLY || code === SQLITE_CANTOPEN ||
    error instanceof Deno.errors.PermissionDenied || /\(os error 30\)/.test(String(error));
}
