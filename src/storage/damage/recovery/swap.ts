/**
 * Puts a salvaged database in the place of the damaged one. The caller holds the provider's lock.
 *
 * ```
 * 1. The salvage writes        x.db.salvaging/x.db.new
 * 2. x.db              goes to x.db.salvaging/x.db
 * 3. x.db-wal and -shm follow it
 * 4. x.db.new          becomes x.db
 * 5. x.db.salvaging    becomes x.db.damaged-N
 * ```
 *
 * After a kill, the files alone show what is left to do: before step 2 the work is discarded, and
 * after it the swap is finished. Each step is on the disk before the next begins.
 */
import { basename, dirname } from "node:path/posix";
import { makeOwnedFolder } from "../../../platform/file_owner.ts";
import { syncDirectory } from "../../../platform/files.ts";
import { BESIDE_DATABASE, lookAt } from "../../migrate/steps/places.ts";
import { KEPT_LOG } from "../salvage/damaged_file.ts";
import { SALVAGING } from "../../opening/unfinished.ts";

function placesOf(path: string) {
  const folder = path + SALVAGING;
  const old = `${folder}/${basename(path)}`;
  return { folder, old, salvaged: `${old}.new` };
}

/** Returns the folder in which the next swap will keep the damaged files. */
export function nextKeptFolder(path: string): string {
  let number = 1;
  while (lookAt(`${path}.damaged-${number}`)) number++;
  return `${path}.damaged-${number}`;
}

/** Returns the path that the salvage is to write. */
export function prepareSwap(path: string): string {
  const { folder, salvaged } = placesOf(path);
  makeOwnedFolder(folder);
  syncDirectory(dirname(path));
  return salvaged;
}

/** Call `settleSwap` afterwards, also if this fails. */
export function commitSwap(path: string): void {
  const { folder, old, salvaged } = placesOf(path);
  const { uid, gid, mode } = Deno.statSync(path);
  try {
    Deno.chownSync(salvaged, Deno.uid() === 0 ? uid : null, gid);
    Deno.chmodSync(salvaged, mode! & 0o777 | 0o600);
  } catch (error) {
    // The file stays private if the broker's user may not give it the old group.
    if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
  }
  using file = Deno.openSync(salvaged);
  file.syncSync();
  syncDirectory(folder);
  move(path, old);
}

/** Finishes or discards a swap. Every start calls it, or it could create an empty database. */
export function settleSwap(path: string): void {
  const { folder, old, salvaged } = placesOf(path);
  if (!lookAt(folder)) return;
  if (!lookAt(old)) return Deno.removeSync(folder, { recursive: true });
  // A database that somebody has restored since the kill stays.
  if (!lookAt(path)) {
    for (const side of [...BESIDE_DATABASE, KEPT_LOG]) {
      if (lookAt(path + side)) move(path + side, old + side);
    }
    move(salvaged, path);
  }
  move(folder, nextKeptFolder(path));
}

/**
 * Moves the log of another database into a new folder beside the database.
 * @param report is given the folder before the move, so that no kill leaves the move untold
 */
export function setLogAside(path: string, report: (kept: string) => void): void {
  const kept = nextKeptFolder(path);
  makeOwnedFolder(kept);
  report(kept);
  // The log goes last, since it is what makes the next start finish the work.
  for (const side of ["-shm", KEPT_LOG, "-wal"]) {
    if (lookAt(path + side)) move(path + side, `${kept}/${basename(path)}${side}`);
  }
}

function move(from: string, to: string): void {
  Deno.renameSync(from, to);
  syncDirectory(dirname(to));
  syncDirectory(dirname(from));
}
