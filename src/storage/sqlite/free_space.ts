/** How much space the file system of a database has left. */

/** Below this much free space the writer sizes the write-ahead log itself and keeps a reserve. */
export const LOW_SPACE_BYTES = 512 * 1024 * 1024;

export interface FreeSpace {
  /** Bytes that any user may write. */
  readonly available: number;
  /** Further bytes that the file system keeps for root. */
  readonly forRoot: number;
}

/** The fields of `statfs` that count. */
interface Blocks {
  readonly bsize: number;
  readonly blocks: number;
  readonly bfree: number;
  readonly bavail: number;
}

/** What is assumed of a file system that does not say. It is then found full by a failed write. */
export const UNKNOWN_SPACE: FreeSpace = { available: Infinity, forRoot: 0 };

export function freeSpaceOf({ bsize, blocks, bfree, bavail }: Blocks): FreeSpace {
  // Some network and FUSE file systems report zero for everything.
  if (blocks === 0) return UNKNOWN_SPACE;
  return { available: bavail * bsize, forRoot: Math.max(0, bfree - bavail) * bsize };
}
