/** The size of the smallest output page. Each larger size is four times the one before it. */
export const SMALLEST_PAGE_BYTES = 1024;
/** The size of the largest output page. */
export const LARGEST_PAGE_BYTES = 64 * 1024;

/** The maximum number of free pages that are kept of each size. */
const POOLED_PAGES = 64;
/** The maximum number of bytes that are kept in the free pages of each size. */
const POOLED_BYTES = 1024 * 1024;

/**
 * A pool of output pages (1, 4, 16 and 64 KiB) that all connections share, so that an idle connection
 * holds no page. A reused page is not cleared: it still contains the output of an earlier connection.
 */
export class PagePool {
  /** One list of free pages for each size, smallest size first. */
  readonly #free: Uint8Array[][] = [[], [], [], []];

  /** Returns a page of at least `bytes` bytes. A request above the largest size is allocated exactly. */
  take(bytes: number): Uint8Array {
    if (bytes > LARGEST_PAGE_BYTES) return new Uint8Array(bytes);
    const index = sizeIndex(bytes);
    return this.#free[index].pop() ?? new Uint8Array(pageBytes(index));
  }

  /** Keeps a page for reuse, unless it has none of the page sizes or the pool is full. */
  giveBack(page: Uint8Array): void {
    const { length } = page;
    if (length > LARGEST_PAGE_BYTES) return;
    const index = sizeIndex(length);
    const free = this.#free[index];
    const full = free.length >= POOLED_PAGES || free.length * length >= POOLED_BYTES;
    if (length === pageBytes(index) && !full) free.push(page);
  }
}

function pageBytes(index: number): number {
  return SMALLEST_PAGE_BYTES << 2 * index;
}

function sizeIndex(bytes: number): number {
  let index = 0;
  while (pageBytes(index) < bytes) index++;
  return index;
}

/** The page pool that all MQTT, AMQP and bridge connections of the process use. */
export const sharedPages = new PagePool();
