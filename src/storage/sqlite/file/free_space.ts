/** With less free space, the writer limits the write-ahead log and keeps a reserve file. */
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
}

interface Blocks {
  readonly bsize: number;
  readonly blocks: number;
  readonly bfree: number;
  readonly bavail: number;
}

/**
 * Where a file system does not report its free space, a full disk is detected only by a failed
 * write.
 */
export const UNKNOWN_SPACE: FreeSpace = { available: Infinity, forRoot: 0 };

export function freeSpaceOf({ bsize, blocks, bfree, bavail }: Blocks): FreeSpace {
  // Some network and FUSE file systems report zero for everything.
  if (blocks === 0) return UNKNOWN_SPACE;
  return { available: bavail * bsize, forRoot: Math.max(0, bfree - bavail) * bsize };
}
