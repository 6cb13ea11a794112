/** Replaces a SQLite database by a backup, and keeps the replaced files. */
import { basename, dirname } from "node:path/posix";
import { demandOwner, makeOwnedFolder } from "../../platform/file_owner.ts";
import { behindLinks, syncDirectory } from "../../platform/files.ts";
import { isOfBadSector } from "../damage/files/blocks.ts";
import { ProviderLock } from "../opening/lock.ts";
import { BESIDE_DATABASE, lookAt, refusal, sourceDatabase } from "../migrate/steps/places.ts";
import { copyChecked, type CopyProgress, type CopySummary } from "./copy.ts";
import { EMPTY_START } from "./empty_start.ts";
import { fileTime } from "./names.ts";

const TEXT_SAMPLE_BYTES = 4096;

interface RestoreSummary extends CopySummary {
  /** The directory that holds the replaced files, or undefined if there was no database. */
  readonly setAside: string | undefined;
}

/**
 * The old database is moved away only after the copy has passed its check. The restored file gets
 * the owner, group and mode of the old database.
 *
 * @throws StorageFailure if a broker uses the database or the backup is damaged, or an error of
 *   SQLite or the operating system. The old database is then unchanged.
 */
export async function restore(
  file: string,
  database: string,
  progress: CopyProgress,
): Promise<RestoreSummary> {
  sourceDatabase(file);
  const path = behindLinks(database);
  const old = lookAt(path);
  if (old?.isFile === false) throw refusal(`${database} is no file; name the database file`);
  if (old !== undefined && Deno.realPathSync(file) === Deno.realPathSync(path)) {
    throw refusal(`${file} and ${database} are the same file; name the backup first`);
  }
  if (old !== undefined && isText(path)) {
    throw refusal(`${database} is a text file; name the database file, or move ${database} away`);
  }
  if (lookAt(dirname(path)) === undefined) makeOwnedFolder(dirname(path));
  const ownedLike = old === undefined ? dirname(path) : path;
  const lock = ProviderLock.takeFor(`${path}.lock`, `${database} cannot be replaced`, ownedLike);
  try {
    let setAside: string | undefined;
    const summary = await copyChecked(file, path, progress, (partial) => {
      for (const made of [partial, lock.path]) demandOwner(made, ownedLike);
      if (old !== undefined) Deno.chmodSync(partial, old.mode! & 0o777 | 0o600);
      setAside = replace(path, partial);
    }, "checksums");
    lock.release();
    return { ...summary, setAside };
  } catch (error) {
    lock.abandon();
    throw error;
  }
}

/**
 * Returns true if the file begins with text, as a configuration or password file does. A database
 * has control characters in its first bytes, even if its header is damaged.
 */
function isText(path: string): boolean {
  using file = Deno.openSync(path);
  const start = new Uint8Array(TEXT_SAMPLE_BYTES);
  let length = 0;
  try {
    length = file.readSync(start) ?? 0;
  } catch (error) {
    // A restore is the remedy for such a file, and keeps it.
    if (!isOfBadSector(error)) throw error;
  }
  // The lowest character in a text is the tab.
  return length > 0 && start.subarray(0, length).every((byte) => byte >= 0x09);
}

/**
 * Moves the database at `path` and its write-ahead log into a new directory, and renames `partial`
 * to `path`. Returns that directory, or undefined if there was nothing to move. Moves the files
 * back if a step fails.
 */
function replace(path: string, partial: string): string | undefined {
  // A write-ahead log that stayed in place would be applied to the restored database. The database
  // goes first, because after a kill it would pass for whole without its log.
  const files = ["", ...BESIDE_DATABASE, EMPTY_START].map((suffix) => path + suffix).filter(lookAt);
  const folder = files.length === 0 ? undefined : makeFolder(`${path}.before-restore`);
  const moved: string[] = [];
  try {
    for (const file of files) {
      Deno.renameSync(file, `${folder}/${basename(file)}`);
      moved.push(file);
    }
    Deno.renameSync(partial, path);
  } catch (error) {
    for (const file of moved.reverse()) Deno.renameSync(`${folder}/${basename(file)}`, file);
    if (folder !== undefined) Deno.removeSync(folder);
    throw error;
  }
  if (folder !== undefined) syncDirectory(folder);
  return folder;
}

function makeFolder(prefix: string): string {
  const name = `${prefix}-${fileTime(Date.now())}`;
  let folder = name;
  for (let n = 2; lookAt(folder) !== undefined; n++) folder = `${name}-${n}`;
  makeOwnedFolder(folder);
  return folder;
}
