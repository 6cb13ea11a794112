/**
 * Lets a copy have holes where the database has free pages, so that deleted data takes no room in a
 * backup. `VACUUM INTO` would do that too, but the runtime allows no attached database.
 */
import type { DatabaseSync } from "node:sqlite";
import { pragmaNumber } from "../sqlite/workers/connection/connection.ts";
import { iterate } from "../sqlite/workers/connection/statements.ts";

/** With fewer free pages than this part of the file, the search for them gains nothing. */
const LEAST_FREE_SHARE = 1 / 16;

/** File systems leave out no less than this. */
const HOLE_BYTES = 4096;

/** A trunk page of the free list has the number of its leaves here. */
const LEAF_COUNT_AT = 4;

export interface UsedPages {
  readonly pageSize: number;
  /** Has a 1 for each page with data, beginning with the first. */
  readonly isUsed: Uint8Array;
}

/**
 * Reads all pages with data, in the caller's transaction. A page that is used later is written to the
 * log, and so gets into the copy in any case. Returns undefined if the whole file should be copied.
 * @param reading is called before the long read
 */
export function usedPagesOf(database: DatabaseSync, reading: () => void): UsedPages | undefined {
  const [pageSize, pages, free] = ["page_size", "page_count", "freelist_count"]
    .map((name) => pragmaNumber(database, name));
  if (free < LEAST_FREE_SHARE * pages) return undefined;
  reading();
  const isUsed = new Uint8Array(pages);
  // SQLite never uses the page at 1 GiB, which is for its locks.
  isUsed[2 ** 30 / pageSize] = 1;
  for (const { pageno } of iterate(database, "SELECT pageno FROM dbstat")) {
    isUsed[Number(pageno) - 1] = 1;
  }
  // Pages that are neither used nor free, such as the maps of `auto_vacuum`, must not be lost.
  const used = isUsed.reduce((sum, each) => sum + each, 0);
  return used + free === pages ? { pageSize, isUsed } : undefined;
}

/** Returns about the room that the copy takes. */
export function copiedBytesOf({ pageSize, isUsed }: UsedPages): number {
  const pagesOfHole = Math.max(1, HOLE_BYTES / pageSize);
  let blocks = 0;
  let free = 0;
  for (let page = 0; page < isUsed.length; page += pagesOfHole) {
    if (isUsed.subarray(page, page + pagesOfHole).includes(1)) blocks++;
    else free += pagesOfHole;
  }
  const trunks = Math.ceil(free / (pageSize / 4 - 8));
  return (blocks + trunks) * pagesOfHole * pageSize;
}

/** Returns the parts of `step` that the copy needs. It was read at the position `at` of the file. */
export function neededParts(step: Uint8Array, at: number, used?: UsedPages): [number, number][] {
  const unit = Math.max(HOLE_BYTES, used?.pageSize ?? 0);
  if (used === undefined || at % unit !== 0) return [[0, step.length]];
  const { pageSize, isUsed } = used;
  const view = new DataView(step.buffer, step.byteOffset, step.length);
  // The free list needs its trunks, so whatever could be one stays. Only an empty one looks like a hole.
  const isNeedless = (from: number) =>
    from + pageSize <= step.length && isUsed[(at + from) / pageSize] === 0 &&
    (view.getUint32(from + LEAF_COUNT_AT) > pageSize / 4 || view.getBigUint64(from) === 0n);
  const parts: [number, number][] = [];
  for (let from = 0; from < step.length; from += unit) {
    const pages = Array.from({ length: unit / pageSize }, (_, n) => from + n * pageSize);
    if (pages.every(isNeedless)) continue;
    const to = Math.min(step.length, from + unit);
    const last = parts.at(-1);
    if (last?.[1] === from) last[1] = to;
    else parts.push([from, to]);
  }
  return parts;
}
