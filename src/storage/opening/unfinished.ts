/**
 * The signs of a migration, restore or salvage that was cut off. A broker creates a missing store,
 * so without these it would start empty, or with a part of the data, and say nothing.
 */
import { behindLinks, inodeAt } from "../../platform/files.ts";
import { StorageFailure } from "../contract.ts";

/** A migrated database has this suffix until it is complete and flushed to disk. */
export const MOVING = ".moving";

/** A backup loses this suffix when it is complete, checked and flushed to disk. */
export const PARTIAL = ".partial";

/** A start salvages a database in a folder with this suffix. */
export const SALVAGING = ".salvaging";

/** A snapshot directory has this file while a migration fills it. */
export const MOVING_FILE = "saguin.moving";

const WRITERS = [[MOVING, "migration"], [PARTIAL, "restore, salvage or backup"]];

/** @throws StorageFailure if the database is missing because its making has not finished */
export function refuseUnfinishedDatabase(path: string): void {
  const real = behindLinks(path);
  if (inodeAt(real) !== undefined) return;
  for (const [suffix, writer] of WRITERS) {
    if (inodeAt(real + suffix) === undefined) continue;
    throw new StorageFailure(
      "failed",
      `a ${writer} into ${path} has not finished; run it again, or remove ${real + suffix} to ` +
        "start without its data",
    );
  }
}

/** `names` are the files of the directory. Returns undefined if no migration has left it unfinished. */
export function unfinishedSnapshots(path: string, names: readonly string[]): string | undefined {
  if (!names.includes(MOVING_FILE)) return undefined;
  return `a migration into ${path} has not finished; run it again, or remove ${path}/${MOVING_FILE} ` +
    "to start with the part that it has moved";
}
