/** Tells garbled rows from sound ones by their form. Checksums are tested after the copy. */
import { Buffer } from "node:buffer";
import { quoted } from "../../config/ingest/names.ts";
import { checkedRows } from "../check/each_row.ts";
import { parseHeaders, parseProperties } from "../database/message_text.ts";
import { parseWill } from "../database/session_text.ts";
import { parseLogin } from "../login_text.ts";
import { iterate } from "../sqlite/workers/statements.ts";
import { BUCKET } from "../tables/figures.ts";
import { bytesAt, type DamagedFile } from "./damaged_file.ts";
import { type RowCells, unlessUnreadable } from "./key_ranges.ts";

/** A million records a second would take 35 years to get here. */
export const WILD_OFFSET = 2 ** 50;

const within = (least: number, most: number) => (cell: bigint) => cell >= least && cell <= most;
const isOffset = within(1, WILD_OFFSET - 1);
const isCount = within(0, Number.MAX_SAFE_INTEGER);
const isUncut = (text: string) => !text.endsWith("\0");

/** What the broker writes into the columns of these names. A rule may also throw. */
const RULES: Record<string, (cell: never) => unknown> = {
  offset: isOffset,
  next: isOffset,
  floor: isOffset,
  cursor: isOffset,
  expiry: isCount,
  attempts: isCount,
  qos: within(0, 2),
  retain: within(0, 1),
  packet: within(1, 65_535),
  window: within(1, 65_535),
  channel: isUncut,
  topic: isUncut,
  message_id: isUncut,
  client: isUncut,
  bridge: isUncut,
  only_for: isUncut,
  declared_by: isUncut,
  bound_by: isUncut,
  reader: (text: string) => /^(mqtt|bridge|group):/.test(text),
  state: (text: string) => text === "sent" || text === "received",
  headers: (text: string) => parseHeaders(text).every((pair) => pair.length === 2),
  props: (cell: string | Uint8Array) => typeof cell !== "string" || parseProperties(cell),
  will: parseWill,
  login: parseLogin,
  options: JSON.parse,
  subscriptions: JSON.parse,
};

const isInteger = (cell: unknown) => typeof cell === "bigint";

/** Ingest tables and rollups are not STRICT. */
const TABLE_RULES: typeof RULES = { _received_at: isInteger, [BUCKET]: isInteger, _topic: isUncut };

const LINK_BYTES = 4;
const SAMPLE_BYTES = 32;
/** The most that the numbers behind a payload take. */
const TAIL_BYTES = 16;

export class RowTest {
  /** False for a table of the user's, which may hold anything. */
  readonly isBrokers: boolean;
  readonly #rules: (typeof RULES[string] | undefined)[];
  readonly #condemned = new Set<unknown>();
  #ends: DamagedEnds | undefined;
  readonly #padded: boolean[] = [];

  constructor(
    private readonly file: DamagedFile,
    private readonly table: string,
    private readonly columns: readonly string[],
    isOwn: boolean,
    private readonly notes: string[],
  ) {
    this.isBrokers = isOwn || columns[1] === "_id" && Object.hasOwn(TABLE_RULES, columns[2]);
    const rules = new Map(Object.entries(isOwn ? RULES : TABLE_RULES));
    this.#rules = this.isBrokers ? columns.map((name) => rules.get(name)) : [];
  }

  passes(row: RowCells): boolean {
    // This is how SQLite reads a row of zeros.
    if (row[0] === 0n && row.length > 1 && row.every((cell) => !cell)) return false;
    return this.#followsRules(row) && !this.#endsInDamage(row);
  }

  #followsRules(row: RowCells): boolean {
    try {
      return this.#rules.every((rule, i) => !rule || row[i] === null || rule(row[i] as never));
    } catch {
      return false;
    }
  }

  /**
   * SQLite does not notice damage in the last overflow page of a long row. Each such page is
   * matched with one row whose blob ends in the same bytes. A text behind the blob would show zeros.
   */
  #endsInDamage(row: RowCells): boolean {
    const { pageSize } = this.file;
    const last = row.findLast((cell) => cell instanceof Uint8Array);
    if (last === undefined || last.length < pageSize / 2) return false;
    const endsRow = last === row.findLast((cell) => (cell as string)?.length > 0);
    if (this.#condemned.has(row[0])) return true;
    const { samples, zeroed } = this.#ends ??= damagedEnds(this.file, this.table);
    const end = Buffer.from(last.subarray(-2 * pageSize));
    const sample = samples.findIndex((bytes) => end.includes(bytes));
    if (sample >= 0) samples.splice(sample, 1);
    else if (!endsRow || !fitsZeroedPage(end, zeroed)) return false;
    else {
      const column = row.indexOf(last);
      this.#padded[column] ??= this.#mayBePadded(quoted(this.columns[column]), zeroed);
      if (this.#padded[column]) {
        const note = `table ${this.table}: rows that end in a page of zeros are kept; ` +
          "cannot tell whether they were written so";
        if (!this.notes.includes(note)) this.notes.push(note);
        return false;
      }
    }
    this.#condemned.add(row[0]);
    return true;
  }

  /** Zeros may be content if other long blobs of the column end in zeros, or none speaks against it. */
  #mayBePadded(column: string, zeroed: Set<number>): boolean {
    const { database, pageSize } = this.file;
    const select =
      `SELECT substr(${column}, ${-2 * pageSize}) AS tail FROM ${quoted(this.table)} ` +
      `WHERE typeof(${column}) = 'blob' AND length(${column}) >= ${pageSize / 2}`;
    return unlessUnreadable(() => {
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
  const logged = new Set(file.frames().map((frame) => frame.readUint32BE()));
  const look = ([, page, used]: RowCells) => {
    if (!page || logged.has(Number(page))) return;
    const bytes = bytesAt(file.path, (Number(page) - 1) * file.pageSize, file.pageSize);
    const sample = bytes.subarray(LINK_BYTES, LINK_BYTES + SAMPLE_BYTES);
    if (bytes.readUint32BE() !== 0) ends.samples.push(Buffer.from(sample));
    else if (!bytes.some(Boolean)) ends.zeroed.add(Number(used));
  };
  let before: RowCells = [];
  const select =
    "SELECT path, pageno, payload FROM dbstat WHERE name = ? AND pagetype = 'overflow'";
  for (const row of checkedRows<RowCells>(file.database, select, [table], "arrays")) {
    if (`${row[0]}`.endsWith("+000000")) look(before);
    before = row;
  }
  look(before);
  return ends;
}
