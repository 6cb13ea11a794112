/**
 * Checks the structure of a SQLite file in one pass from its first byte to its last. SQLite's own
 * checks follow one tree after another, whose pages lie all over the file.
 *
 * Each page must be well formed, and be referred to exactly once, as the kind of page that it is. The
 * contents of rows are not looked at. The format is that of https://sqlite.org/fileformat2.html.
 */
import { openToInspect, pragmaNumber } from "../../sqlite/workers/connection/connection.ts";
import type { CheckReport } from "./report.ts";

const STEP_BYTES = 1024 * 1024;

/** Below this many pages, an overflow page cannot begin with the type byte of a tree's page. */
const MOST_PAGES = 2 ** 25;

/** SQLite never uses the page with this byte. */
const LOCK_BYTE = 2 ** 30;

const FILE_HEADER = { bytes: 100, reservedAt: 20, freeListAt: 32, freeCountAt: 36, vacuumAt: 52 };

/** What a page is. A reference to a root allows both kinds of tree. */
const TABLE = 1;
const INDEX = 2;
const OVERFLOW = 4;
const UNUSED = 8;

/** The bit of a type byte that marks a leaf. Without it, 5 is a table and 2 is an index. */
const LEAF = 8;

class PageDamage extends Error {}

/**
 * Reports the first damage. No connection may have the file open, and it must have no log.
 * @return false if the file has too many pages for this check
 */
export function checkFilePages(path: string, report: CheckReport): boolean {
  const { pageSize, count, roots } = layoutOf(path);
  if (count >= MOST_PAGES) return false;
  using file = Deno.openSync(path);
  try {
    new FilePages(file, pageSize, count).check(roots, report);
  } catch (error) {
    if (!(error instanceof PageDamage)) throw error;
    report.finding(`the file is damaged: ${error.message}`);
  }
  return true;
}

function layoutOf(path: string): { pageSize: number; count: number; roots: number[] } {
  using database = openToInspect(path);
  const trees = database.prepare("SELECT rootpage FROM sqlite_schema WHERE rootpage > 0").all();
  return {
    pageSize: pragmaNumber(database, "page_size"),
    count: pragmaNumber(database, "page_count"),
    roots: [1, ...trees.map(({ rootpage }) => Number(rootpage))],
  };
}

class FilePages {
  /** By page number, the kinds that its reference allows, and the kind that it has. */
  readonly #wanted: Uint8Array;
  readonly #found: Uint8Array;
  readonly #buffer = new Uint8Array(STEP_BYTES);
  readonly #view = new DataView(this.#buffer.buffer);
  #usable = 0;
  #page = 1;
  /** The position in the buffer of the next varint. */
  #at = 0;

  constructor(
    private readonly file: Deno.FsFile,
    private readonly pageSize: number,
    private readonly count: number,
  ) {
    this.#wanted = new Uint8Array(count + 1);
    this.#found = new Uint8Array(count + 1);
  }

  check(roots: readonly number[], report: CheckReport): void {
    const { pageSize, count } = this;
    for (const root of roots) this.#refer(root, TABLE | INDEX);
    this.#markUnused();
    for (let first = 1; first <= count; first += STEP_BYTES / pageSize) {
      report.progress("pages");
      const pages = Math.min(STEP_BYTES / pageSize, count + 1 - first);
      this.#read(first, pages);
      for (let i = 0; i < pages; i++) {
        this.#page = first + i;
        this.#found[this.#page] ||= this.#checkPage(i * pageSize);
      }
    }
    for (this.#page = 1; this.#page <= count; this.#page++) {
      const wanted = this.#wanted[this.#page];
      if (wanted === 0) this.#fail("belongs to nothing");
      if ((wanted & this.#found[this.#page]) === 0) this.#fail("is of the wrong kind");
    }
  }

  /** Marks the free pages, which may hold anything, and the others that SQLite keeps no rows in. */
  #markUnused(): void {
    const mark = (page: number) => {
      this.#refer(page, UNUSED);
      this.#found[page] = UNUSED;
    };
    const view = this.#view;
    this.#read(1, 1);
    const usable = this.#usable = this.pageSize - view.getUint8(FILE_HEADER.reservedAt);
    const lockPage = LOCK_BYTE / this.pageSize + 1;
    if (lockPage <= this.count) mark(lockPage);
    // An operator may have turned on auto_vacuum, which keeps maps of pages at even distances.
    if (view.getUint32(FILE_HEADER.vacuumAt) !== 0) {
      for (let map = 2; map <= this.count; map += Math.floor(usable / 5) + 1) {
        mark(map === lockPage ? map + 1 : map);
      }
    }
    let left = view.getUint32(FILE_HEADER.freeCountAt);
    for (
      let trunk = view.getUint32(FILE_HEADER.freeListAt);
      trunk !== 0;
      trunk = view.getUint32(0)
    ) {
      mark(trunk);
      this.#read(trunk, 1);
      const leaves = view.getUint32(4);
      if (8 + 4 * leaves > usable) this.#fail("lists too many free pages");
      for (let i = 0; i < leaves; i++) mark(view.getUint32(8 + 4 * i));
      left -= 1 + leaves;
    }
    if (left !== 0) this.#fail("ends a list of free pages that has the wrong length");
  }

  /** Returns the kind of the page that begins at `start` in the buffer. */
  #checkPage(start: number): number {
    const view = this.#view;
    const header = this.#page === 1 ? FILE_HEADER.bytes : start;
    const type = view.getUint8(header);
    if (type < 2) {
      if (view.getUint32(start) !== 0) this.#refer(view.getUint32(start), OVERFLOW);
      return OVERFLOW;
    }
    if ((type & ~LEAF) !== 2 && (type & ~LEAF) !== 5) this.#fail("is of no known kind");
    const kind = (type & ~LEAF) === 5 ? TABLE : INDEX;
    const isLeaf = (type & LEAF) !== 0;
    if (!isLeaf) this.#refer(view.getUint32(header + 8), kind);
    const pointers = header + (isLeaf ? 8 : 12);
    const pointersEnd = pointers + 2 * view.getUint16(header + 3);
    const content = start + (view.getUint16(header + 5) || 65_536);
    const end = start + this.#usable;
    if (pointersEnd > content || content > end) this.#fail("has a wrong header");
    // The cells, the free blocks and the fragments between them fill the content area exactly.
    let filled = view.getUint8(header + 7);
    for (let at = start + view.getUint16(header + 1), lowest = content; at !== start;) {
      if (at < lowest || at + 4 > end) this.#fail("has a free block out of place");
      filled += view.getUint16(at + 2);
      lowest = at + 4;
      at = start + view.getUint16(at);
    }
    for (let pointer = pointers; pointer < pointersEnd; pointer += 2) {
      const cell = start + view.getUint16(pointer);
      if (cell < content || cell + 4 > end) this.#fail("has a cell out of place");
      filled += this.#checkCell(cell, end, kind, isLeaf);
    }
    if (filled !== end - content) this.#fail("has cells that do not add up");
    return kind;
  }

  /** Returns the bytes that the cell takes in its page. */
  #checkCell(cell: number, end: number, kind: number, isLeaf: boolean): number {
    const usable = this.#usable;
    if (!isLeaf) this.#refer(this.#view.getUint32(cell), kind);
    this.#at = isLeaf ? cell : cell + 4;
    const payload = kind === INDEX || isLeaf ? this.#varint() : 0;
    if (kind === TABLE) this.#varint();
    const most = kind === TABLE ? usable - 35 : Math.floor((usable - 12) * 64 / 255) - 23;
    let cellEnd = this.#at + payload;
    if (payload > most) {
      const least = Math.floor((usable - 12) * 32 / 255) - 23;
      const local = least + (payload - least) % (usable - 4);
      cellEnd = this.#at + (local <= most ? local : least) + 4;
    }
    if (!(cellEnd <= end)) this.#fail("has a cell that is too long");
    if (payload > most) this.#refer(this.#view.getUint32(cellEnd - 4), OVERFLOW);
    return Math.max(4, cellEnd - cell);
  }

  #varint(): number {
    for (let value = 0, length = 1;; length++) {
      const byte = this.#buffer[this.#at++];
      if (length === 9) return value * 256 + byte;
      value = value * 128 + (byte & 127);
      if (byte < 128) return value;
    }
  }

  #refer(page: number, kinds: number): void {
    if (page < 1 || page > this.count) this.#fail(`refers to the missing page ${page}`);
    if (this.#wanted[page] !== 0) this.#fail(`refers to page ${page}, which is in use already`);
    this.#wanted[page] = kinds;
  }

  #read(first: number, pages: number): void {
    this.#page = first;
    this.file.seekSync((first - 1) * this.pageSize, Deno.SeekMode.Start);
    for (let at = 0; at < pages * this.pageSize;) {
      at += this.file.readSync(this.#buffer.subarray(at, pages * this.pageSize)) ??
        this.#fail("or a later one is cut off");
    }
  }

  #fail(fault: string): never {
    throw new PageDamage(`page ${this.#page} ${fault}`);
  }
}
