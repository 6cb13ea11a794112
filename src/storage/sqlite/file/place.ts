/** Looks for a second path of a database file, beside which SQLite would not find the write-ahead log. */
import { removeIfThere } from "../../../platform/files.ts";
import type { Log } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";

/**
 * The caller must hold the database's lock.
 * @throws StorageFailure if the file is a bind mount, so that its log would end with the container
 */
export function refuseLoneMount(path: string): void {
  if (!isMountOfItsOwn(path)) return;
  throw new StorageFailure(
    "failed",
    `storage ${path}: only the database file is mounted, so a kill would lose acknowledged ` +
      "messages with its -wal file; mount its folder instead, and move any -wal file into it",
  );
}

/** The file must exist. */
export function warnOfHardLink(path: string, provider: string, log: Log): void {
  if ((Deno.statSync(path).nlink ?? 1) === 1) return;
  log.warn(
    "a database file has a hard link, and opening that can corrupt it; remove the link",
    { provider, path },
  );
}

/**
 * Returns true if the file itself is a mount point. The test creates a hard link beside the file,
 * which fails across mounts.
 *
 * Simpler tests do not work: device numbers do not reveal a bind mount, and this process may not
 * read the mount table.
 */
function isMountOfItsOwn(path: string): boolean {
  const probe = `${path}.lock-probe`;
  removeIfThere(probe);
  try {
    Deno.linkSync(path, probe);
  } catch (error) {
    // Any other error comes from a missing file, or a file system without hard links, such as FAT.
    return (error as { code?: string }).code === "EXDEV";
  }
  Deno.removeSync(probe);
  return false;
}
