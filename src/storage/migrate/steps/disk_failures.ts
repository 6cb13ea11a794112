/**
 * Tells a full or failing disk from a fault of one channel. A migration skips such a channel, because
 * another attempt would fail too. It gives up at a failure of the disk, because another attempt can
 * move everything.
 */
import { sqliteCode } from "../../sqlite/errors/result_codes.ts";

const SQLITE_CODES = { NOMEM: 7, READONLY: 8, IOERR: 10, FULL: 13, CANTOPEN: 14 };

const SYSTEM_CODES = ["ENOSPC", "EDQUOT", "EFBIG", "EIO", "EROFS", "ESTALE", "ENOMEM"];

export function isDatabaseDiskFailure(error: unknown): boolean {
  return Object.values(SQLITE_CODES).some((code) => code === sqliteCode(error));
}

/** It is false for every error of SQLite, and so for those of a database that is being read. */
export function isFileDiskFailure(error: unknown): boolean {
  return SYSTEM_CODES.includes(Object(error).code);
}
