/**
 * SQLite does not notice damage in the last overflow page of a long row. So each damaged last page is
 * matched with one row whose blob ends in the same bytes. That is a guess, so it spares the rows that
 * have a checksum.
 */
import { Buffer } from "node:buffer";
import { quoted } from "../../../config/ingest/names.ts";
import { checkedRows } from "../check/each_row.ts";
import { cached, iterate } from "../../sqlite/workers/connection/statements.ts";
import { type DamagedFile } from "./damaged_file.ts";
import { type RowCells } from "./key_ranges.ts";
import { bodyChecksumOf, MESSAGE_TABLES } from "../../sqlite/checksums/columns.ts";

/** An overflow page begins with the number of the next one, which is 0 in the last. */
const LINK_BYTES = 4;
const SAMPLE_BYTES = 32;
/** The most that the numbers behind a payload take. */
const TAIL_BYTES = 16;
/** The `path` in `dbstat` ends so for the first overflow page of a row. */
const FIRST_OVERFLOW_PAGE = "+000000";

export class LongRowEnds {
  /** The first cells of the damaged rows. A row may be read twice, when its sample is used up. */
  readonly #damagedRows = new Set<unknown>();
  #ends: DamagedEnds | undefined;
  /** By column, the answers of `#mayBePadded`. */
  readonly #padded: boolean[] = [];

  constructor(
    private readonly file: DamagedFile,
    private readonly table: string,
    private readonly columns: readonly string[],
    private readonly notes: string[],
  ) {}

  isDamaged(row: RowCells): boolean {
    const blob = row.findLast((cell) => cell instanceof Uint8Array);
    if (blob === undefined || blob.length < this.file.pageSize / 2) return false;
    if (this.#damagedRows.has(row[0])) return true;
    if (this.#hasChecksum(row)) return false;
    const isDamaged = this.#matchDamagedPage(row, blob);
    if (isDamaged) this.#damagedRows.add(row[0]);
    return isDamaged;
  }

  /** Such a row is tested after the copy. A checksum ends its row, so it shares the last page's fate. */
  #hasChecksum(row: RowCells): boolean {
    const { file, table } = this;
    const cell = (name: string) => row[this.columns.indexOf(name)];
    if (table === "saguin_amqp_body") {
      const select = `SELECT ${bodyChecksumOf("?")} AS sum`;
      const id = cell("id");
      return Boolean(
        file.unlessUnreadable(() => cached(file.database, select, "bigints").get(id)!.sum),
      );
    }
    // As in `VALUE_CHECKSUM`, such a checksum is that of an earlier value.
    if ((cell("checksum_offset") ?? cell("offset")) !== cell("offset")) return false;
    return MESSAGE_TABLES.some((name) => name === table) && Boolean(cell("checksum"));
  }

  #matchDamagedPage(row: RowCells, blob: Uint8Array): boolean {
    this.#ends ??= damagedEnds(this.file, this.table);
    const { samples, zeroed } = this.#ends;
    const end = Buffer.from(blob.subarray(-2 * this.file.pageSize));
    const sample = samples.findIndex((bytes) => end.includes(bytes));
    if (sample >= 0) {
      samples.splice(sample, 1);
      return true;
    }
    // A text behind the blob would show the zeros itself.
    const endsRow = blob === row.findLast((cell) => (cell as string)?.length > 0);
    if (!endsRow || !fitsZeroedPage(end, zeroed)) return false;
    const column = row.indexOf(blob);
    this.#padded[column] ??= this.#mayBePadded(quoted(this.columns[column]), zeroed);
    if (!this.#padded[column]) return true;
    const note = `table ${this.table}: rows that end in a page of zeros are kept; ` +
      "cannot tell whether they were written so";
    if (!this.notes.includes(note)) this.notes.push(note);
    return false;
  }

  /** Zeros may be content if other long blobs of the column end in zeros, or none speaks against it. */
  #mayBePadded(column: string, zeroed: Set<number>): boolean {
    const { database, pageSize } = this.file;
    const select =
      `SELECT substr(${column}, ${-2 * pageSize}) AS tail FROM ${quoted(this.table)} ` +
      `WHERE typeof(${column}) = 'blob' AND length(${column}) >= ${pageSize / 2}`;
    return this.file.unlessUnreadable(() => {
      let allFit = true;
      for (const { tail } of iterate<{ tail: Uint8Array }>(database, select, [])) {
        if (fitsZeroedPage(tail, zeroed)) continue;
        if (!tail.subarray(-SAMPLE_BYTES).some(Boolean)) return true;
        allFit = false;
      }
      return allFit;
    }) ?? false;
  }
}

/** Returns true if `end` has about as many zeros at its end as one of the zeroed pages held bytes. */
function fitsZeroedPage(end: Uint8Array, zeroed: Set<number>): boolean {
  const zeros = end.length - 1 - end.findLastIndex(Boolean);
  return zeros < end.length &&
    [...zeroed].some((used) => zeros <= used + 1 && zeros >= used - TAIL_BYTES);
}

interface DamagedEnds {
  /** Some bytes of each last page that links to another one. */
  readonly samples: Buffer[];
  /** The used lengths of the last pages that are all zeros, as those of a payload may also be. */
  readonly zeroed: Set<number>;
}

function damagedEnds(file: DamagedFile, table: string): DamagedEnds {
  const ends: DamagedEnds = { samples: [], zeroed: new Set() };
  // SQLite may read these pages from the write-ahead log, so their bytes in the file say nothing.
  const logged = new Set(file.frames().map((frame) => frame.readUint32BE()));
  const examineLastPage = ([, page, used]: RowCells) => {
    if (!page || logged.has(Number(page))) return;
    const bytes = file.page(Number(page));
    if (bytes === undefined) return;
    const sample = bytes.subarray(LINK_BYTES, LINK_BYTES + SAMPLE_BYTES);
    const linksOn = bytes.readUint32BE() !== 0;
    if (linksOn) ends.samples.push(Buffer.from(sample));
    else if (!bytes.some(Boolean)) ends.zeroed.add(Number(used));
  };
  let previous: RowCells = [];
  const select =
    "SELECT path, pageno, payload FROM dbstat WHERE name = ? AND pagetype = 'overflow'";
  for (const page of checkedRows<RowCells>(file.database, select, [table], "arrays")) {
    const beginsRow = `${page[0]}`.endsWith(FIRST_OVERFLOW_PAGE);
    if (beginsRow) examineLastPage(previous);
    previous = page;
  }
  examineLastPage(previous);
  return ends;
}
