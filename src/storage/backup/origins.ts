/** Reads which database each backup was made of. It blocks, so it runs on the backup's thread. */
import { errorText } from "../../platform/log/log.ts";
import { demandReadable } from "../damage/files/blocks.ts";
import { isDamaged } from "../sqlite/errors/result_codes.ts";
import { openWaiting } from "../sqlite/workers/connection/connection.ts";
import type { BackupName } from "./names.ts";
import type { ExaminedBackup } from "./rotation.ts";

/** The first pages hold `meta`. To read a whole file could take longer than a backup may stall. */
const EXAMINED_BYTES = 1024 * 1024;

/** Returns a database's `created_at`, or undefined if a salvage has lost it. */
export function createdAtOf(path: string): string | undefined {
  using database = openWaiting(path, { readOnly: true });
  const meta = database.prepare("SELECT CAST(created_at AS TEXT) AS at FROM meta").get();
  return meta?.at as string | undefined;
}

/** @param backups in the order of their numbers */
export function examineBackups(
  directory: string,
  backups: readonly BackupName[],
  progress?: () => void,
  createdAt = createdAtOf,
): ExaminedBackup[] {
  const examined: ExaminedBackup[] = [];
  for (const backup of backups) {
    progress?.();
    const path = `${directory}/${backup.name}`;
    // A salvage continues the backup before it. One before a gap may be a spared one of any database.
    const before = examined.at(-1);
    const continued = before?.sequence === backup.sequence - 1 ? before.database : undefined;
    let bytes = 0;
    try {
      const { size, isFile } = Deno.statSync(path);
      bytes = size;
      const database = isFile ? databaseOf(path, continued ?? backup.name, createdAt) : undefined;
      examined.push({ ...backup, bytes, database });
    } catch (error) {
      const isGone = error instanceof Deno.errors.NotFound;
      examined.push({ ...backup, bytes, error: isGone ? undefined : errorText(error) });
    }
  }
  return examined;
}

/**
 * Returns undefined for a file that is no usable database of saguin.
 * @throws if the file cannot be read
 */
function databaseOf(
  path: string,
  ifSalvaged: string,
  createdAt: typeof createdAtOf,
  isSecondTry = false,
): string | undefined {
  try {
    return createdAt(path) ?? ifSalvaged;
  } catch (error) {
    if (/no such (table|column)|not a database/.test(errorText(error))) return undefined;
    if (!isDamaged(error)) throw error;
    if (isSecondTry) return undefined;
    // SQLite also reports damage if a read fails.
    demandReadable(path, EXAMINED_BYTES);
    return databaseOf(path, ifSalvaged, createdAt, true);
  }
}
