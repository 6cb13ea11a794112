/**
 * Finds and overwrites the remains of deleted data in a database file. They lie on free pages, between the
 * cells of a page, and behind the payload on a last overflow page. SQLite reads none of these bytes, so
 * the database means the same before, during and after a wipe.
 *
 * `secure_delete` cannot do this work. `FAST` leaves free pages as they are. `ON` must be set at all times,
 * because a row leaves copies on the pages that it has moved from. It then writes every overflow page twice,
 * needs as much room in the log as it deletes, and still leaves copies between cells.
 */
import { Buffer } from "node:buffer";
import { type ByteSpan, layoutOf, longAt, type OverflowChain, shortAt } from "./page_layout.ts";

const HEADER = { bytes: 100, pageSize: 16, reserved: 20, trunk: 32, free: 36, largestRoot: 52 };

/** A trunk page of the free list has the next trunk, the number of its leaves, and their numbers. */
const TRUNK = { leafCount: 4, leaves: 8 };

/** SQLite never uses the page at this position, which is for its locks. */
const LOCK_BYTE = 2 ** 30;

/** A search reads this much at once, and one write is no larger. */
const PIECE_BYTES = 256 * 1024;

const ZEROS = new Uint8Array(PIECE_BYTES);

/** The first page is left alone. It has only the schema, and is the one page that the log may have. */
export const FIRST_WIPED_PAGE = 2;

export class BrokenFreeList extends Error {
  constructor() {
    super("the list of free pages is damaged");
  }
}

/**
 * Knows the free pages as they were at its construction. Only as long as nobody has written to the file or
 * its log since then may `wipe` be called. Later, `search` still gives a good guess.
 */
export class FileRemains {
  readonly pageSize: number;
  pages: number;
  /** The trunk pages of the free list that have remains. */
  readonly staleTrunks: number[] = [];
  readonly #usable: number;
  readonly #hasPointerMaps: boolean;
  /** Has one bit for each page. */
  readonly #isFree: Uint8Array;
  readonly #trunks = new Set<number>();

  /** @throws BrokenFreeList, or an error of the operating system */
  constructor(private readonly file: Deno.FsFile) {
    const header = this.#read(0, HEADER.bytes);
    const size = shortAt(header, HEADER.pageSize);
    this.pageSize = size === 1 ? 65536 : size;
    this.#usable = this.pageSize - header[HEADER.reserved];
    this.#hasPointerMaps = longAt(header, HEADER.largestRoot) !== 0;
    this.pages = Math.floor(file.statSync().size / this.pageSize);
    this.#isFree = new Uint8Array((this.pages >>> 3) + 1);
    if (this.#readFreeList(longAt(header, HEADER.trunk)) !== longAt(header, HEADER.free)) {
      throw new BrokenFreeList();
    }
  }

  /** Reads one piece from the page `from` on, adds the pages with remains to `found`, and returns the next. */
  search(from: number, found: number[]): number {
    return this.#scan(from, found, (number, page) => this.#remainsOf(number, page).length > 0);
  }

  /** Like `search`, but finds the pages in use that link to a free page. */
  searchLinks(from: number, found: number[]): number {
    if (this.#trunks.size === 0) return this.pages + 1;
    return this.#scan(from, found, (number, page) => this.#linksToFreePage(number, page));
  }

  /**
   * One garbled number in the free list makes a page in use look free.
   * @param used pages that are known to be in use
   * @param linking what `searchLinks` has found, which later writes may also explain
   * @throws BrokenFreeList
   */
  checkFreeList(used: readonly number[], linking: readonly number[]): void {
    const isWrong = used.some((number) => this.#hasFreePage(number)) ||
      linking.some((number) =>
        number <= this.pages && this.#linksToFreePage(number, this.#page(number))
      );
    if (isWrong) throw new BrokenFreeList();
  }

  #scan(
    from: number,
    found: number[],
    isWanted: (number: number, page: Uint8Array) => boolean,
  ): number {
    // A vacuum may have shortened the file since the construction.
    this.pages = Math.min(this.pages, Math.floor(this.file.statSync().size / this.pageSize));
    if (from > this.pages) return from;
    const count = Math.min(PIECE_BYTES / this.pageSize, this.pages + 1 - from);
    const piece = this.#read(this.#positionOf(from), count * this.pageSize);
    for (let i = 0; i < count; i++) {
      const page = piece.subarray(i * this.pageSize, (i + 1) * this.pageSize);
      if (isWanted(from + i, page)) found.push(from + i);
    }
    return from + count;
  }

  /** Overwrites the remains of these pages with zeros. It writes into no hole, so it needs no room. */
  wipe(numbers: readonly number[]): void {
    let run: ByteSpan = [0, 0];
    for (const number of numbers) {
      if (number > this.pages) continue;
      for (const [from, to] of this.#remainsOf(number, this.#page(number))) {
        if (from === run[1] && to - run[0] <= PIECE_BYTES) run = [run[0], to];
        else {
          this.#zero(run);
          run = [from, to];
        }
      }
    }
    this.#zero(run);
  }

  /** Returns the number of free pages. */
  #readFreeList(first: number): number {
    let count = 0;
    const add = (number: number) => {
      if (number < FIRST_WIPED_PAGE || number > this.pages || this.#hasFreePage(number)) {
        throw new BrokenFreeList();
      }
      this.#isFree[number >>> 3] |= 1 << (number & 7);
      count++;
    };
    for (let number = first; number !== 0;) {
      add(number);
      this.#trunks.add(number);
      const trunk = this.#page(number);
      const end = endOfTrunk(trunk);
      if (end > this.#usable) throw new BrokenFreeList();
      for (let at = TRUNK.leaves; at < end; at += 4) add(longAt(trunk, at));
      if (this.#remainsOf(number, trunk).length > 0) this.staleTrunks.push(number);
      number = longAt(trunk, 0);
    }
    return count;
  }

  #hasFreePage(number: number): boolean {
    return (this.#isFree[number >>> 3] & 1 << (number & 7)) !== 0;
  }

  #linksToFreePage(number: number, page: Uint8Array): boolean {
    if (this.#hasFreePage(number) || this.#mayBePointerMap(number)) return false;
    // No b-tree page begins with 0 or 1. In a huge file, any other page could be of either kind.
    if (page[0] <= 1) return this.#hasFreePage(longAt(page, 0));
    if (longAt(page, 0) <= this.pages) return false;
    const links = layoutOf(page.subarray(0, this.#usable))?.links ?? [];
    return links.some((link) => this.#hasFreePage(link));
  }

  /** Returns positions in the file. The remains on an overflow page count for the page that has its cell. */
  #remainsOf(number: number, page: Uint8Array): ByteSpan[] {
    if (this.#hasFreePage(number)) {
      const from = this.#trunks.has(number) ? endOfTrunk(page) : 0;
      return this.#unlessZero(number, page, [[from, this.#usable]]);
    }
    // An overflow page begins with the number of the next, and its payload may imitate any other page.
    if (longAt(page, 0) <= this.pages || this.#mayBePointerMap(number)) return [];
    const layout = layoutOf(page.subarray(0, this.#usable));
    if (layout === undefined) return [];
    const tails = layout.chains.flatMap((chain) => this.#remainsBehind(chain));
    return [...this.#unlessZero(number, page, layout.unused), ...tails];
  }

  #remainsBehind({ first, pages, lastBytes }: OverflowChain): ByteSpan[] {
    const isUsed = (number: number) =>
      number >= FIRST_WIPED_PAGE && number <= this.pages && !this.#hasFreePage(number);
    let last = first;
    for (let left = Math.min(pages, this.pages) - 1; left > 0 && isUsed(last); left--) {
      last = longAt(this.#read(this.#positionOf(last), 4), 0);
    }
    if (!isUsed(last)) return [];
    const page = this.#page(last);
    if (longAt(page, 0) !== 0) return [];
    return this.#unlessZero(last, page, [[4 + lastBytes, this.#usable]]);
  }

  /** Only a file with `auto_vacuum` has such maps. One that is due at the locks' page follows that. */
  #mayBePointerMap(number: number): boolean {
    if (!this.#hasPointerMaps) return false;
    return (number - 2) % (Math.floor(this.#usable / 5) + 1) === 0 ||
      this.#positionOf(number - 1) === LOCK_BYTE;
  }

  #unlessZero(number: number, page: Uint8Array, spans: readonly ByteSpan[]): ByteSpan[] {
    const at = this.#positionOf(number);
    return spans
      .filter(([from, to]) =>
        from < to && Buffer.compare(page.subarray(from, to), ZEROS.subarray(from, to)) !== 0
      )
      .map(([from, to]) => [at + from, at + to]);
  }

  #positionOf(number: number): number {
    return (number - 1) * this.pageSize;
  }

  #page(number: number): Uint8Array {
    return this.#read(this.#positionOf(number), this.pageSize);
  }

  #read(at: number, length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    this.file.seekSync(at, Deno.SeekMode.Start);
    for (let done = 0; done < length;) {
      const count = this.file.readSync(bytes.subarray(done));
      if (count === null) throw new Error("the file has become shorter");
      done += count;
    }
    return bytes;
  }

  #zero([from, to]: ByteSpan): void {
    this.file.seekSync(from, Deno.SeekMode.Start);
    while (from < to) from += this.file.writeSync(ZEROS.subarray(0, to - from));
  }
}

function endOfTrunk(trunk: Uint8Array): number {
  return TRUNK.leaves + 4 * longAt(trunk, TRUNK.leafCount);
}

/** Wipes a copy that nobody has open, and that has no log. The caller checks and flushes it. */
export function wipeClosedFile(path: string): void {
  using file = Deno.openSync(path, { read: true, write: true });
  const remains = new FileRemains(file);
  for (let next = FIRST_WIPED_PAGE; next <= remains.pages;) {
    const found: number[] = [];
    next = remains.search(next, found);
    remains.wipe(found);
  }
}
