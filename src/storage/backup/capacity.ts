/** Works out how large a database may become, so that all the backups that are kept still fit. */
import { LOW_SPACE_BYTES, lowDiskBytes } from "../../platform/free_space.ts";

/** A backup on the database's own disk leaves this much free, so the broker can keep writing. */
export const LEFT_FOR_BROKER_BYTES = 32 * 1024 * 1024;

export interface BackupDisk {
  readonly size: number;
  readonly available: number;
  /** The size of the backups that are there, and that newer ones will replace. */
  readonly backupBytes: number;
  /** The files of the database, if they are on the same disk. */
  readonly shared?: { readonly fileBytes: number; readonly logBytes: number };
  /** True if a backup fails rather than leave the disk low on space. */
  readonly keepsFree: boolean;
}

/** The oldest backup goes only after the next one is made, so there is one more than `keep`. */
export function largestBackedUp(disk: BackupDisk, keep: number): number {
  const { size, available, backupBytes, shared, keepsFree } = disk;
  // The log is copied too, and the backups should not raise the problem `disk`.
  const low = lowDiskBytes(size);
  const spared = keepsFree ? low : shared ? Math.min(low, LOW_SPACE_BYTES) : 0;
  const free = available - spared - (shared?.logBytes ?? 0);
  const spread = (bytes: number, copies: number) =>
    shared
      ? Math.max(bytes / (copies + 1), (bytes - LEFT_FOR_BROKER_BYTES) / copies)
      : bytes / copies;
  const forNext = spread(free, 1);
  const forAll = spread(free + backupBytes, keep + 1);
  // The file grows with its data, but it does not shrink with it.
  const withGrowth = shared ? spread(free + backupBytes + shared.fileBytes, keep + 2) : Infinity;
  return Math.max(0, Math.min(forNext, forAll, withGrowth));
}

/** A file with holes takes less room than its size. */
export function roomOf(file: { size: number; blocks: number | null } | undefined): number {
  return file === undefined ? 0 : Math.min(file.size, (file.blocks || Infinity) * 512);
}
