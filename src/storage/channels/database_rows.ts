/** Reads and checks pages of messages, with statements that both SQLite and PostgreSQL take. */
import type { StoreKind } from "../contract.ts";
import {
  LARGE_PAYLOAD_BYTES,
  type MessageRow,
  packRows,
  PAYLOAD_COLUMN,
  TOPIC_COLUMN,
  unpackRecords,
} from "../database/requests/packing.ts";
import { GARBLED_NOTE, type StoredValueText } from "../notes/kind.ts";
import type { Offset } from "../record.ts";
import { RECORD_CHECKSUM, VALUE_CHECKSUM } from "../sqlite/checksums/columns.ts";
import { nameOfMessage, nameOfValue, rowPasses } from "../sqlite/checksums/rows.ts";
import type { StoredData } from "../contract/stored_data.ts";
import type { RecordOrDamage } from "./channel_data.ts";
import {
  COMMON_FIELDS,
  fieldsToRead,
  type StoredField,
  TABLE_OF_KIND,
} from "../database/columns/message_fields.ts";
import { messageColumns } from "../database/columns/message_sql.ts";

/** A page has at most 16 MiB of payloads, because each large one is a page of its own. */
export const PAGE_ROWS = 512;

const CHECKSUMS: Readonly<Record<StoreKind, string>> = {
  append: RECORD_CHECKSUM,
  latest: VALUE_CHECKSUM,
  queue: "checksum",
};

export class StoredRows {
  readonly #page: string;
  readonly #one: string;

  /** PostgreSQL and some files of older schemas have no checksums. */
  static async open(data: StoredData, kind: StoreKind): Promise<StoredRows> {
    const columns = await data.columns(TABLE_OF_KIND[kind]);
    const checksum = columns.includes("checksum") ? CHECKSUMS[kind] : "NULL";
    return new StoredRows(data, kind, fieldsToRead(COMMON_FIELDS, columns), checksum);
  }

  private constructor(
    private readonly data: StoredData,
    private readonly kind: StoreKind,
    fields: readonly StoredField[],
    checksum: string,
  ) {
    const select = (payload: string) =>
      `SELECT "offset", ${messageColumns(fields, payload)}, ${checksum} ` +
      `FROM ${TABLE_OF_KIND[kind]} WHERE channel = $1 AND `;
    this.#page = select(`CASE WHEN length(payload) < ${LARGE_PAYLOAD_BYTES} THEN payload END`) +
      (kind === "latest"
        ? "topic > $2 ORDER BY topic"
        : '"offset" >= $2 AND "offset" < $3 ORDER BY "offset"') +
      ` LIMIT ${PAGE_ROWS}`;
    this.#one = select("payload") + (kind === "latest" ? "topic = $2" : '"offset" = $2');
  }

  /** Takes the topic after which values begin, or else a range of offsets. */
  async page(channel: string, ...where: [string] | [Offset, Offset]): Promise<MessageRow[]> {
    return (await this.data.select(this.#page, channel, ...where)).map(withNumbers);
  }

  /** `key` is a value's topic, or else an offset. */
  async one(channel: string, key: string | Offset): Promise<MessageRow | undefined> {
    return (await this.data.select(this.#one, channel, key)).map(withNumbers)[0];
  }

  /**
   * Decodes the rows of a page, and reads its large payloads.
   * @param gone is called for a message that has been deleted since the page was read
   */
  async *decoded(
    channel: string,
    rows: readonly MessageRow[],
    gone?: (offset: Offset) => Promise<RecordOrDamage>,
  ): AsyncGenerator<RecordOrDamage[]> {
    let start = 0;
    for (const [at, row] of rows.entries()) {
      if (row[PAYLOAD_COLUMN] !== null) continue;
      if (start < at) yield this.checked(channel, rows.slice(start, at));
      start = at + 1;
      const whole = await this.one(channel, this.kind === "latest" ? row[TOPIC_COLUMN] : row[0]);
      if (whole !== undefined) yield this.checked(channel, [whole]);
      else if (gone !== undefined) yield [await gone(row[0])];
    }
    if (start < rows.length) yield this.checked(channel, rows.slice(start));
  }

  checked(channel: string, rows: readonly MessageRow[]): RecordOrDamage[] {
    const passes = rows.every((row) => rowPasses(channel, row));
    const records = passes ? unpacked(rows) : undefined;
    if (records !== undefined) return records;
    if (rows.length > 1) return rows.flatMap((row) => this.checked(channel, [row]));
    const [[offset, topic]] = rows;
    const name = this.kind === "latest"
      ? nameOfValue(channel, topic)
      : nameOfMessage(channel, offset);
    return [{ damage: `the message at ${name} ${passes ? "is damaged" : "fails its checksum"}` }];
  }
}

/** Returns the notes of a store. One that fails its checksum comes as a garbled one, and is the last. */
export async function storedNotes(data: StoredData, store: string): Promise<StoredValueText[]> {
  if (!(await data.tables()).includes(TABLE_OF_KIND.latest)) return [];
  const rows = await StoredRows.open(data, "latest");
  const notes: StoredValueText[] = [];
  for (let page; (page = await rows.page(store, notes.at(-1)?.topic ?? "")).length > 0;) {
    for (const row of page) {
      const topic = `${row[TOPIC_COLUMN]}`;
      for await (const [found] of rows.decoded(store, [row])) {
        if ("damage" in found) return [...notes, { topic, payload: GARBLED_NOTE }];
        notes.push({ topic, payload: found.message.payload });
      }
    }
  }
  return notes;
}

function withNumbers(row: unknown[]): MessageRow {
  for (let at = 0; at < row.length; at++) {
    if (typeof row[at] === "bigint") row[at] = Number(row[at]);
  }
  return row as MessageRow;
}

/** Returns undefined if a row is damaged. Without a checksum, only its decoding shows that. */
function unpacked(rows: readonly MessageRow[]) {
  try {
    const pack = packRows(rows);
    const records = unpackRecords(pack);
    const isSound = pack.leftOut === undefined &&
      records.every(({ message }) => message.qos <= 2 && Array.isArray(message.headers));
    return isSound ? records : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined;
    throw error;
  }
}
