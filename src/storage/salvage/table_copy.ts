/** Copies the sound rows of one table, and asks its indexes which rows are missing. */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../config/ingest/names.ts";
import { sqliteCode } from "../lock.ts";
import { cached } from "../sqlite/workers/statements.ts";
import type { DamagedFile } from "./damaged_file.ts";
import { type Cells, readAround, unlessUnreadable } from "./key_ranges.ts";
import { ownRowTest } from "./sound_rows.ts";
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
  const isSound = isOwn ? ownRowTest(columns) : () => true;
  let count = 0;
  const take = (row: Cells) => {
    salvaging.copied(row.reduce((sum: number, cell) => sum + ((cell as string)?.length ?? 4), 0));
    if (!isSound(row)) return false;
    try {
      insert.run(...row);
    } catch (error) {
      if (!REFUSED.includes(sqliteCode(error)!)) throw error;
      return false;
    }
    count++;
    return true;
  };
  const rows = { from: `${name} NOT INDEXED`, key: key.map(quoted), rest: rest.map(quoted) };
  const whole = readAround(file.database, rows, take);
  const list = "SELECT name FROM pragma_index_list(?) WHERE NOT partial ORDER BY seq DESC";
  const indexes = hasRowid && unlessUnreadable(() => namesOf(file.database, list, table)) || [];
  const entries = (index: string) =>
    file.database.prepare(`SELECT count(_rowid_) AS n FROM ${name} INDEXED BY ${quoted(index)}`)
      .get()!.n as number;
  if (whole && (!indexes[0] || (unlessUnreadable(() => entries(indexes[0])) ?? 0) <= count)) return;
  if (!indexes.some((index) => noteMissing(salvaging, table, index))) losses.unsure.add(table);
}

/** Returns true if the whole index could be read. */
function noteMissing({ file, target, copied }: Salvaging, table: string, index: string): boolean {
  const columns = namesOf(file.database, "SELECT name FROM pragma_index_info(?)", index);
  if (!columns.every(Boolean)) return false;
  const has = target.prepare(`SELECT 1 FROM ${quoted(table)} WHERE _rowid_ = ?`);
  const note = target.prepare(`INSERT OR IGNORE INTO ${MISSING} VALUES (?, ?, ?, ?)`);
  const from = `${quoted(table)} INDEXED BY ${quoted(index)}`;
  return readAround(file.database, { from, key: columns.map(quoted), rest: ["_rowid_"] }, (row) => {
    copied(0);
    const id = row.at(-1)!;
    if (!has.get(id)) note.run(table, id, row[0], row[1]);
    return true;
  });
}
