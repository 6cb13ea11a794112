import { sqliteCode } from "../../storage/sqlite/result_codes.ts";
import { isFileDiskFailure } from "../../storage/migrate/disk_failures.ts";

/** Such an error is shown to the user as a message, and is not a bug in the broker. */
export function isFileError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return error.name in Deno.errors || isFileDiskFailure(error) || sqliteCode(error) !== undefined;
}
