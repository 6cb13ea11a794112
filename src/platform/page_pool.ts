import { memory } from "./memory/account.ts";

export const SMALLEST_PAGE_BYTES = 256;
export const LARGEST_PAGE_BYTES = 64 * 1024;
const PAGE_BYTES = [SMALLEST_PAGE_BYTES, 1024, 4 * 1024, 16 * 1024, LARGEST_PAGE_BYTES];

/**
 * The limit for the unused pages of each size. A message takes a page for each of its subscribers at
 * the same moment, so small pages must be many.
 */
const POOLED_BYTES = 1024 * 1024;

/**
 * A pool of pages: reusable buffers of 256 bytes to 64 KiB for socket output. All connections share
 * the pool, so an idle connection holds no page. A reused page is not cleared: it still contains
 * the output of an earlier connection.
 */
export class PagePool {
  readonly #free: Uint8Array[][] = PAGE_BYTES.map(() => []);

  take(bytes: number): Uint8Array {
    if (bytes > LARGEST_PAGE_BYTES) return allocate(bytes);
    const index = sizeIndex(bytes);
    return this.#free[index].pop() ?? allocate(PAGE_BYTES[index]);
  }

  giveBack(page: Uint8Array): void {
    const { length } = page;
    if (length > LARGEST_PAGE_BYTES) return;
    const index = sizeIndex(length);
    const free = this.#free[index];
    if (length === PAGE_BYTES[index] && free.length * length < POOLED_BYTES) free.push(page);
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
