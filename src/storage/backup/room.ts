/** Decides whether a copy of a database fits on its disk. */
import { behindLinks } from "../../platform/files.ts";
import { lowDiskBytes, measureDisk, measureDiskSync } from "../../platform/free_space.ts";
import { lookAt, refusal } from "../migrate/steps/places.ts";
import { largestBackedUp, LEFT_FOR_BROKER_BYTES } from "./capacity.ts";

/** Linux's numbers for types of file system. */
const [FAT, EXFAT, BTRFS] = [0x4d44, 0x2011bab0, 0x9123683e];

export const FAT_LIMIT = "FAT32 holds no file of 4 GiB or more; use a disk with ext4 or exFAT";

/**
 * Returns the bytes that must stay free in `folder`, so that none of the `dataFolders` gets the
 * problem `disk`. That is 0 on a disk of its own.
 */
export function bytesToKeepFree(folder: string, dataFolders: readonly string[]): number {
  if (!dataFolders.some((each) => sharesDisk(folder, each))) return 0;
  return Math.ceil(lowDiskBytes(measureDiskSync(folder).size));
}

function sharesDisk(folder: string, other: string): boolean {
  if (lookAt(other) === undefined) return false;
  if (Deno.statSync(folder).dev === Deno.statSync(other).dev) return true;
  // Each subvolume has a device number of its own.
  const [a, b] = [measureDiskSync(folder), measureDiskSync(other)];
  return a.type === BTRFS && b.type === BTRFS && a.size === b.size;
}

/** Judges by the sizes of the files. The log is copied too, and may then enlarge the copy. */
export function surelyFits(source: string, folder: string, keepFree: number): boolean {
  const real = behindLinks(source);
  const [bytes, logBytes] = [real, `${real}-wal`].map((path) => lookAt(path)?.size ?? 0);
  const spare = Math.max(keepFree, Math.min(bytes + logBytes, LEFT_FOR_BROKER_BYTES));
  return measureDiskSync(folder).available >= bytes + 2 * logBytes + spare;
}

/**
 * Returns true if the backups that are kept would not fit at the size of the file, so that a copy should
 * leave its free pages out. They become holes, which FAT does not have.
 */
export function needsCompaction(
  source: string,
  folder: string,
  backupBytes: number,
  keep: number,
  keepFree: number,
): boolean {
  const disk = measureDiskSync(folder);
  if (disk.size === 0 || disk.type === FAT || disk.type === EXFAT) return false;
  const real = behindLinks(source);
  const [fileBytes, logBytes] = [real, `${real}-wal`].map((path) => lookAt(path)?.size ?? 0);
  const shared = sharesDisk(folder, real) ? { fileBytes, logBytes } : undefined;
  const most = largestBackedUp({ ...disk, backupBytes, shared, keepsFree: keepFree > 0 }, keep);
  return fileBytes > most || !surelyFits(source, folder, keepFree);
}

/** Measures the disk now. The returned check keeps a backup from filling the broker's disk. */
export function spaceCheck(
  source: string,
  folder: string,
  keepFree = 0,
  disk = measureDiskSync(folder),
): (bytes: number) => void {
  const { available } = disk;
  const shared = Deno.statSync(source).dev === Deno.statSync(folder).dev;
  const logBytes = lookAt(`${source}-wal`)?.size ?? 0;
  return (bytes) => {
    if (disk.type === FAT && bytes >= 2 ** 32) {
      throw refusal(`the copy in ${folder} needs ${bytes} bytes, and ${FAT_LIMIT}`);
    }
    if (keepFree > 0) demandLeft(folder, available, bytes + logBytes, keepFree);
    const needed = bytes + (shared ? logBytes + Math.min(bytes, LEFT_FOR_BROKER_BYTES) : 0);
    if (available >= needed) return;
    throw refusal(
      `the disk of ${folder} is too full: the copy needs ${needed} bytes, and ${available} are free`,
    );
  };
}

/** Returns the most that a copy with holes must leave free at each write, since its room is only an estimate. */
export function leftBesideHoles(source: string, folder: string): number {
  return sharesDisk(folder, source) ? LEFT_FOR_BROKER_BYTES / 2 : 0;
}

/** Call it before each write, since the broker and other programs fill the disk meanwhile. */
export async function demandRoom(folder: string, bytes: number, keepFree: number): Promise<void> {
  if (keepFree === 0) return;
  demandLeft(folder, (await measureDisk(folder)).available, bytes, keepFree);
}

function demandLeft(folder: string, available: number, bytes: number, keepFree: number): void {
  if (available - bytes >= keepFree) return;
  throw refusal(
    `the disk of ${folder} is too full: ${bytes} more bytes are needed, ${available} are free, ` +
      `and ${keepFree} must stay free for the broker; make room, or back up to another disk`,
  );
}
