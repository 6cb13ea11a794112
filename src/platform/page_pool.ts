import { memory } from "./memory/account.ts";

export const SMALLEST_PAGE_BYTES = 256;
/** Output goes on to another page at this size. Only a single packet takes a larger one. */
export const LARGEST_PAGE_BYTES = 64 * 1024;
export const LARGEST_POOLED_BYTES = 512 * 1024;
const PAGE_BYTES = [
  SMALLEST_PAGE_BYTES,
  ...[1, 4, 16, 64, 128, 256].map((kib) => kib * 1024),
  LARGEST_POOLED_BYTES,
];

/**
 * The limit for the unused pages of each size. A message takes a page for each of its subscribers at
 * the same moment, so small pages must be many.
 */
const POOLED_BYTES = 1024 * 1024;

/**
 * A pool of pages: reusable buffers of 256 bytes to 512 KiB for packets. All connections share
 * the pool, so an idle connection holds no page. A reused page is not cleared: it still contains
 * the bytes of an earlier connection.
 */
export class PagePool {
  readonly #free: Uint8Array[][] = PAGE_BYTES.map(() => []);

  take(bytes: number): Uint8Array {
    if (bytes > LARGEST_POOLED_BYTES) return allocate(bytes);
    return this.takeUnused(bytes) ?? allocate(PAGE_BYTES[sizeIndex(bytes)]);
  }

  /** Like `take`, but it never allocates. */
  takeUnused(bytes: number): Uint8Array | undefined {
    return bytes > LARGEST_POOLED_BYTES ? undefined : this.#free[sizeIndex(bytes)].pop();
  }

  /** Returns true if the pool has taken the page. */
  giveBack(page: Uint8Array): boolean {
    const { length } = page;
    if (length > LARGEST_POOLED_BYTES) return false;
    const index = sizeIndex(length);
    const free = this.#free[index];
    const takes = length === PAGE_BYTES[index] && free.length * length < POOLED_BYTES;
    if (takes) free.push(page);
    return takes;
  }
}

function allocate(bytes: number): Uint8Array {
  memory.grew(bytes);
  return new Uint8Array(bytes);
}

function sizeIndex(bytes: number): number {
  let index = 0;
  while (PAGE_BYTES[index] < bytes) index++;
  return index;
}

export const sharedPages = new PagePool();
