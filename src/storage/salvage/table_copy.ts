/** Copies the sound rows of one table, and asks its indexes which rows are missing. */
import { isUtf8 } from "node:buffer";
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../config/ingest/names.ts";
import { sqliteCode } from "../sqlite/result_codes.ts";
import { cached, iterate } from "../sqlite/workers/statements.ts";
import type { DamagedFile } from "./damaged_file.ts";
import { RangeReader, type RowCells, unlessUnreadable } from "./key_ranges.ts";
import { RowTest } from "./sound_rows.ts";
import type { Losses } from "./report.ts";

/** SQLite's codes for a failed expression, a broken constraint and a rowid that is no integer. */
const REFUSED = [1, 19, 20];

/** The new database has this table during a salvage. `a` and `b` begin the key of a lost row. */
export const MISSING = "saguin_missing";
export const CREATE_MISSING =
  `CREATE TABLE ${MISSING} (of, id, a, b, PRIMARY KEY (of, id)) WITHOUT ROWID`;

export interface Salvaging {
  readonly file: DamagedFile;
  readonly target: DatabaseSync;
  readonly losses: Losses;
  copied(bytes: number): void;
}

export function namesOf(database: DatabaseSync, select: string, ...values: string[]): string[] {
  return cached(database, select).all(...values).map(({ name }) => name as string);
}

export function copyTable(salvaging: Salvaging, table: string, isOwn: boolean): void {
  const { file, target, losses } = salvaging;
  const name = quoted(table);
  const stored = "SELECT name FROM pragma_table_info(?)";
  const known = unlessUnreadable(() => namesOf(file.database, stored, table)) ?? [];
  const hasRowid = !cached(target, "SELECT wr FROM pragma_table_list(?)").get(table)!.wr;
  const key = hasRowid ? ["_rowid_"] : namesOf(target, `${stored} WHERE pk ORDER BY pk`, table);
  const rest = namesOf(target, stored, table)
    .filter((column) => known.includes(column) && !key.includes(column));
  const columns = [...key, ...rest];
  const insert = target.prepare(
    `INSERT OR ABORT INTO ${name} (${columns.map(quoted)}) VALUES (${columns.map(() => "?")})`,
  );
  const test = new RowTest(file, table, columns, isOwn, losses.notes);
  const byKey = `WHERE (${key.map(quoted)}) = (${key.map(() => "?")})`;
  let count = 0;

  /** The runtime replaces the bytes of a text that are not UTF-8, so they are read again. */
  function undecodable(row: RowCells): [column: string, bytes: Uint8Array | undefined][] {
    return columns.filter((_, i) => hasReplacement(row[i])).map(quoted).flatMap((column) => {
      const select = cached(
        file.database,
        `SELECT CAST(${column} AS BLOB) b FROM ${name} ${byKey}`,
      );
      const bytes = unlessUnreadable(() =>
        select.get(...row.slice(0, key.length))?.b as Uint8Array
      );
      return bytes && isUtf8(bytes) ? [] : [[column, bytes]];
    });
  }

  function take(row: RowCells): boolean {
    salvaging.copied(row.reduce((sum: number, cell) => sum + ((cell as string)?.length ?? 4), 0));
    const texts = row.some(hasReplacement) ? undecodable(row) : [];
    if (texts.some(([, bytes]) => test.isBrokers || !bytes) || !test.passes(row)) return false;
    try {
      insert.run(...row);
    } catch (error) {
      if (!REFUSED.includes(sqliteCode(error)!)) throw error;
      return false;
    }
    for (const [column, bytes] of texts) {
      cached(target, `UPDATE ${name} SET ${column} = CAST(? AS TEXT) ${byKey}`)
        .run(bytes!, ...row.slice(0, key.length));
    }
    count++;
    return true;
  }

  const rows = { from: `${name} NOT INDEXED`, key: key.map(quoted), rest: rest.map(quoted) };
  const whole = new RangeReader(file.database, rows, take).readAll();
  const list = "SELECT name FROM pragma_index_list(?) WHERE NOT partial ORDER BY seq DESC";
  const indexes = hasRowid && unlessUnreadable(() => namesOf(file.database, list, table)) || [];
  const hasMore = (index: string) =>
    cached(file.database, `SELECT 1 FROM ${name} INDEXED BY ${quoted(index)} LIMIT 1 OFFSET ?`)
      .get(BigInt(count));
  if (whole && !unlessUnreadable(() => indexes.slice(0, 1).some(hasMore))) return;
  const isExact = indexes.some((index) => noteMissing(salvaging, table, index) === count);
  if (!isExact) losses.unsure.add(table);
  if (indexes.length === 0) return;
  const missing = `FROM ${MISSING} AS m WHERE of = ?`;
  new RangeReader(file.database, rows, take)
    .readEach(
      iterate<RowCells>(target, `SELECT id ${missing} ORDER BY id`, [table], "bigint arrays"),
    );
  // If the table was read whole, an index that does not know its rows is the damaged one.
  const isThere = whole && !isExact || `EXISTS (SELECT 1 FROM ${name} WHERE _rowid_ = m.id)`;
  target.prepare(`DELETE ${missing} AND ${isThere}`).run(table);
}

function hasReplacement(cell: unknown): boolean {
  return typeof cell === "string" && cell.includes("\ufffd");
}

/** Returns how many of the copied rows the index has, or undefined if it is damaged. */
function noteMissing(
  { file, target }: Salvaging,
  table: string,
  index: string,
): number | undefined {
  const columns = namesOf(file.database, "SELECT name FROM pragma_index_info(?)", index);
  if (!columns.every(Boolean)) return undefined;
  const has = target.prepare(`SELECT 1 FROM ${quoted(table)} WHERE _rowid_ = ?`);
  const note = target.prepare(`INSERT OR IGNORE INTO ${MISSING} VALUES (?, ?, ?, ?)`);
  const from = `${quoted(table)} INDEXED BY ${quoted(index)}`;
  const entries = { from, key: columns.map(quoted), rest: ["_rowid_"] };
  let copied = 0;
  const whole = new RangeReader(file.database, entries, (entry) => {
    const id = entry.at(-1)!;
    if (has.get(id)) copied++;
    else note.run(table, id, entry[0], entry[1]);
    return true;
  }).readAll();
  return whole ? copied : undefined;
}
