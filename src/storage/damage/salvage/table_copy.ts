/** Copies the sound rows of one table, and asks its indexes which rows are missing. */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import { cached, iterate } from "../../sqlite/workers/connection/statements.ts";
import type { DamagedFile } from "./damaged_file.ts";
import { RangeReader, type RowCells } from "./key_ranges.ts";
import type { Losses } from "./report.ts";
import { type CopiedColumns, RowCopier } from "./row_copy.ts";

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
  const hasRowid = !cached(target, "SELECT wr FROM pragma_table_list(?)").get(table)!.wr;
  const columns = columnsToCopy(salvaging, table, hasRowid);
  const copier = new RowCopier(salvaging, table, columns, isOwn);
  const rows = {
    from: `${quoted(table)} NOT INDEXED`,
    key: columns.key.map(quoted),
    rest: columns.rest.map(quoted),
  };
  const newReader = () => new RangeReader(file, rows, (row) => copier.copy(row));
  const whole = newReader().readAll();

  const indexes = hasRowid ? fullIndexesOf(file, table) : [];
  // A damaged page can hide rows without an error, so one index is asked for a second opinion.
  const seemsComplete = whole &&
    (indexes.length === 0 || !hasMoreEntries(file, table, indexes[0], copier.count));
  if (seemsComplete) return;
  const isExact = noteMissingRows(salvaging, table, indexes, copier.count);
  if (!isExact) losses.unsure.add(table);
  if (indexes.length === 0) return;

  // A search for a row's own id may get past damage that the steps between ranges did not.
  const missing = `FROM ${MISSING} AS m WHERE of = ?`;
  const selectIds = `SELECT id ${missing} ORDER BY id`;
  newReader().readEach(iterate<RowCells>(target, selectIds, [table], "bigint arrays"));
  // If the table was read whole, an index that does not know its rows is the damaged one.
  const isIndexDamaged = whole && !isExact;
  if (isIndexDamaged) {
    target.prepare(`DELETE ${missing}`).run(table);
  } else {
    const isCopied = `EXISTS (SELECT 1 FROM ${quoted(table)} WHERE _rowid_ = m.id)`;
    target.prepare(`DELETE ${missing} AND ${isCopied}`).run(table);
  }
}

/** The new table may have columns that the damaged one lacks. */
function columnsToCopy(
  { file, target }: Salvaging,
  table: string,
  hasRowid: boolean,
): CopiedColumns {
  const select = "SELECT name FROM pragma_table_info(?)";
  const old = file.unlessUnreadable(() => namesOf(file.database, select, table)) ?? [];
  const key = hasRowid ? ["_rowid_"] : namesOf(target, `${select} WHERE pk ORDER BY pk`, table);
  const rest = namesOf(target, select, table)
    .filter((column) => old.includes(column) && !key.includes(column));
  return { key, rest };
}

/** Returns the indexes that have an entry for each row. */
function fullIndexesOf(file: DamagedFile, table: string): string[] {
  const select = "SELECT name FROM pragma_index_list(?) WHERE NOT partial ORDER BY seq DESC";
  return file.unlessUnreadable(() => namesOf(file.database, select, table)) ?? [];
}

/** Returns false if the index cannot be read that far. */
function hasMoreEntries(file: DamagedFile, table: string, index: string, count: number): boolean {
  const select = `SELECT 1 FROM ${quoted(table)} INDEXED BY ${quoted(index)} LIMIT 1 OFFSET ?`;
  return file.unlessUnreadable(() => cached(file.database, select).get(BigInt(count))) !==
    undefined;
}

/**
 * Asks one index after another for the rows that were not copied. Returns true once an index is sound
 * and knows all `copied` rows, because the list of missing rows is then complete.
 */
function noteMissingRows(
  salvaging: Salvaging,
  table: string,
  indexes: readonly string[],
  copied: number,
): boolean {
  for (const index of indexes) {
    const known = noteMissingFromIndex(salvaging, table, index);
    if (known === copied) return true;
  }
  return false;
}

/** Returns how many of the copied rows the index has, or undefined if it is damaged. */
function noteMissingFromIndex(
  { file, target }: Salvaging,
  table: string,
  index: string,
): number | undefined {
  const columns = namesOf(file.database, "SELECT name FROM pragma_index_info(?)", index);
  // An expression in an index has no name, so it cannot serve as a key.
  if (!columns.every(Boolean)) return undefined;
  const has = target.prepare(`SELECT 1 FROM ${quoted(table)} WHERE _rowid_ = ?`);
  const note = target.prepare(`INSERT OR IGNORE INTO ${MISSING} VALUES (?, ?, ?, ?)`);
  const from = `${quoted(table)} INDEXED BY ${quoted(index)}`;
  const entries = { from, key: columns.map(quoted), rest: ["_rowid_"] };
  let copied = 0;
  const whole = new RangeReader(file, entries, (entry) => {
    const id = entry.at(-1)!;
    if (has.get(id)) copied++;
    else note.run(table, id, entry[0], entry[1]);
    return true;
  }).readAll();
  return whole ? copied : undefined;
}
