/**
 * Finds the bytes of a b-tree page that SQLite never reads. See https://sqlite.org/fileformat2.html,
 * section 1.6.
 */

const INDEX_INTERIOR = 2;
const TABLE_INTERIOR = 5;
const INDEX_LEAF = 10;
const TABLE_LEAF = 13;

export type ByteSpan = readonly [from: number, to: number];

/** The overflow pages of one cell, whose last page has `lastBytes` of payload. */
export interface OverflowChain {
  readonly first: number;
  readonly pages: number;
  readonly lastBytes: number;
}

export interface PageLayout {
  /** The gap before the cells, and the free blocks without their headers. */
  readonly unused: readonly ByteSpan[];
  /** Only the chains that leave a part of their last page unused. */
  readonly chains: readonly OverflowChain[];
  /** The numbers of the child pages, and of the first page of every chain. */
  readonly links: readonly number[];
}

/**
 * Returns undefined unless the cells and free blocks add up to exactly the page. So a page with a garbled
 * header or size has no unused bytes, and keeps all that a salvage could find.
 * @param page without the reserved bytes at its end. It must not be the first page of the file.
 */
export function layoutOf(page: Uint8Array): PageLayout | undefined {
  const type = page[0];
  const isLeaf = type === INDEX_LEAF || type === TABLE_LEAF;
  if (!isLeaf && type !== INDEX_INTERIOR && type !== TABLE_INTERIOR) return undefined;
  const pointers = isLeaf ? 8 : 12;
  const gap = pointers + 2 * shortAt(page, 3);
  const content = shortAt(page, 5) || 65536;
  if (gap > content || content > page.length) return undefined;
  const unused: ByteSpan[] = [[gap, content]];
  const chains: OverflowChain[] = [];
  const links = isLeaf ? [] : [longAt(page, 8)];
  let counted = content + page[7];
  for (let at = shortAt(page, 1), least = content; at !== 0; at = shortAt(page, at)) {
    const end = at + shortAt(page, at + 2);
    if (at < least || end < at + 4 || end > page.length) return undefined;
    unused.push([at + 4, end]);
    counted += end - at;
    least = end;
  }
  for (let pointer = pointers; pointer < gap; pointer += 2) {
    const at = shortAt(page, pointer);
    if (!isLeaf) links.push(longAt(page, at));
    const end = Math.max(at + 4, endOfCell(page, isLeaf ? at : at + 4, chains, links));
    if (end > page.length || at < content) return undefined;
    if (unused.some(([from, to]) => at < to && end > from && from < to)) return undefined;
    counted += end - at;
  }
  return counted === page.length ? { unused, chains, links } : undefined;
}

/** @param at where the cell goes on after the number of its child page */
function endOfCell(page: Uint8Array, at: number, chains: OverflowChain[], links: number[]): number {
  const afterSize = endOfVarint(page, at);
  if (page[0] === TABLE_INTERIOR) return afterSize;
  let size = 0;
  while (at < afterSize) size = size * 128 + (page[at++] & 0x7f);
  const isOfTable = page[0] === TABLE_LEAF;
  const payload = isOfTable ? endOfVarint(page, afterSize) : afterSize;
  const most = isOfTable ? page.length - 35 : Math.floor((page.length - 12) * 64 / 255) - 23;
  if (size <= most) return payload + size;
  const least = Math.floor((page.length - 12) * 32 / 255) - 23;
  const ofOverflowPage = page.length - 4;
  const lastBytes = (size - least) % ofOverflowPage;
  // If the rest fits into the cell, SQLite puts it there, and all overflow pages are full.
  const areFull = least + lastBytes <= most;
  const link = payload + least + (areFull ? lastBytes : 0);
  const first = longAt(page, link);
  links.push(first);
  if (!areFull) {
    chains.push({ first, pages: Math.ceil((size - least) / ofOverflowPage), lastBytes });
  }
  return link + 4;
}

function endOfVarint(page: Uint8Array, at: number): number {
  const last = at + 8;
  while (at < last && page[at] >= 0x80) at++;
  return at + 1;
}

/** Bytes behind the end count as zeros. */
export function shortAt(bytes: Uint8Array, at: number): number {
  return bytes[at] << 8 | bytes[at + 1];
}

export function longAt(bytes: Uint8Array, at: number): number {
  return shortAt(bytes, at) * 65536 + shortAt(bytes, at + 2);
}
