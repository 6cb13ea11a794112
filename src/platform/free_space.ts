/** Measures the free space of a disk. No other file asks the file system for it. */
import type { StatsFs } from "node:fs";

/** With less free space, SQLite's writer limits the write-ahead log and keeps a reserve file. */
export const LOW_SPACE_BYTES = 512 * 1024 * 1024;

/** With less free space than this, a disk of `size` bytes raises the problem `disk`. */
export function lowDiskBytes(size: number): number {
  return Math.min(0.1 * size, 5 * 1024 ** 3);
}

export interface FreeSpace {
  /** The free disk space in bytes that is available to every user, not only to root. */
  readonly available: number;
  /** The additional free bytes that only the root user may write. */
  readonly forRoot: number;
  /** The size of the disk in bytes, or 0 if it reports none. */
  readonly size: number;
  /** Linux's number for the type of the file system. */
  readonly type?: number;
}

/**
 * Where a file system does not report its free space, a full disk is detected only by a failed
 * write.
 */
export const UNKNOWN_SPACE: FreeSpace = { available: Infinity, forRoot: 0, size: 0 };

/** Blocks the thread until the disk of `path` has answered. */
export function measureDiskSync(path: string): FreeSpace {
  return freeSpaceOf(files().statfsSync(path));
}

export async function measureDisk(path: string): Promise<FreeSpace> {
  return freeSpaceOf(await files().promises.statfs(path));
}

function freeSpaceOf({ type, bsize, blocks, bfree, bavail }: StatsFs): FreeSpace {
  // Some network and FUSE file systems report zero for everything.
  if (blocks === 0) return { ...UNKNOWN_SPACE, type };
  const forRoot = Math.max(0, bfree - bavail) * bsize;
  return { available: bavail * bsize, forRoot, size: blocks * bsize, type };
}

function files() {
  // A static import of this module would cost each worker thread megabytes at every start.
  return globalThis.process.getBuiltinModule("node:fs");
}
