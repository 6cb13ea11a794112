import { Buffer } from "node:buffer";
import { ifThere } from "../../../src/platform/files.ts";

/**
 * Returns the files of a database whose bytes have `marker`. Call it only for a database that this process
 * does not have open, or that nobody else uses, because closing the file drops SQLite's locks.
 */
export function filesWith(database: string, marker: string): string[] {
  return [database, `${database}-wal`].filter((path) =>
    ifThere(() => Buffer.from(Deno.readFileSync(path).buffer).includes(marker))
  );
}
