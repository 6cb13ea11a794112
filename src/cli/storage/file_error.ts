import { sqliteCode, suggestsFailedRead } from "../../storage/sqlite/errors/result_codes.ts";
import { isFileDiskFailure } from "../../storage/migrate/steps/disk_failures.ts";
import { demandReadable } from "../../storage/damage/files/blocks.ts";
import { demandSomeBlock } from "../../storage/damage/files/disk.ts";
import { advisedText } from "../../storage/sqlite/errors/damage.ts";
import { behindLinks } from "../../platform/files.ts";
import { isLocked } from "../../platform/locked_files.ts";

/** Such an error is shown to the user as a message, and is not a bug in the broker. */
export function isFileError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return error.name in Deno.errors || isFileDiskFailure(error) || sqliteCode(error) !== undefined ||
    /\(os error \d+\)/.test(error.message);
}

/**
 * SQLite names neither the file nor the cause of a failed read. Returns a text that does, or else
 * `text`. Call it after the database is closed.
 */
export function namingUnreadableFile(database: string, text: string): string {
  if (!suggestsFailedRead(text) || isLocked(database)) return text;
  try {
    const path = behindLinks(database);
    demandSomeBlock(path);
    for (const side of ["-wal", ""]) demandReadable(path + side);
    return text;
  } catch (error) {
    return advisedText(error);
  }
}
