/** Tells garbled rows from sound ones by their form. Checksums are tested after the copy. */
import { parseHeaders, parseProperties } from "../../database/columns/message_text.ts";
import { parseWill } from "../../database/columns/session_text.ts";
import { parseLogin } from "../../sessions/login_text.ts";
import { BUCKET } from "../../tables/figures.ts";
import type { DamagedFile } from "./damaged_file.ts";
import type { RowCells } from "./key_ranges.ts";
import { LongRowEnds } from "./long_rows.ts";
import { RECORD_FIELDS } from "../../database/columns/message_fields.ts";

/** A million records a second would take 35 years to get here. */
export const WILD_OFFSET = 2 ** 50;

const within = (least: number, most: number) => (cell: bigint) => cell >= least && cell <= most;
const isOffset = within(1, WILD_OFFSET - 1);
const isCount = within(0, Number.MAX_SAFE_INTEGER);
const isUncut = (text: string) => !text.endsWith("\0");

const TEXT_FIELDS = RECORD_FIELDS.filter(({ type }) => type === "text" || type === "optional text");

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
  ...Object.fromEntries(TEXT_FIELDS.map(({ column }) => [column, isUncut])),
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

export class RowTest {
  /** False for a table of the user's, which may hold anything. */
  readonly isBrokers: boolean;
  readonly #rules: (typeof RULES[string] | undefined)[];
  readonly #ends: LongRowEnds;

  constructor(
    file: DamagedFile,
    table: string,
    columns: readonly string[],
    isOwn: boolean,
    notes: string[],
  ) {
    // The columns of an ingest table or a rollup begin with the rowid, `_id`, and a time or topic.
    const isIngested = columns[1] === "_id" && Object.hasOwn(TABLE_RULES, columns[2]);
    this.isBrokers = isOwn || isIngested;
    const rules = new Map(Object.entries(isOwn ? RULES : TABLE_RULES));
    this.#rules = this.isBrokers ? columns.map((name) => rules.get(name)) : [];
    this.#ends = new LongRowEnds(file, table, columns, notes);
  }

  passes(row: RowCells): boolean {
    // This is how SQLite reads a row of zeros.
    if (row[0] === 0n && row.length > 1 && row.every((cell) => !cell)) return false;
    return this.#followsRules(row) && !this.#ends.isDamaged(row);
  }

  #followsRules(row: RowCells): boolean {
    try {
      return this.#rules.every((rule, i) => !rule || row[i] === null || rule(row[i] as never));
    } catch {
      return false;
    }
  }
}
