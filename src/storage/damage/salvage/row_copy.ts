/** Writes single rows of a damaged table into the new database, if they are sound. */
import { isUtf8 } from "node:buffer";
import type { StatementSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import {
  SQLITE_CONSTRAINT,
  SQLITE_ERROR,
  SQLITE_MISMATCH,
  sqliteCode,
} from "../../sqlite/errors/result_codes.ts";
import { cached } from "../../sqlite/workers/connection/statements.ts";
import { type RowCells } from "./key_ranges.ts";
import { RowTest } from "./sound_rows.ts";
import type { Salvaging } from "./table_copy.ts";
import { PROGRESS_COLUMN } from "../../database/columns/progress_column.ts";
import { GARBLED_PROGRESS, isGarbledProgress } from "../../sessions/progress_text.ts";

/** SQLite's codes for a failed expression, a broken constraint and a rowid that is no integer. */
const REFUSED = [SQLITE_ERROR, SQLITE_CONSTRAINT, SQLITE_MISMATCH];

/** What a number or a NULL counts for the progress. */
const SMALL_CELL_BYTES = 4;

/** The names of the columns to copy. A row has the cells of `key`, and then those of `rest`. */
export interface CopiedColumns {
  readonly key: readonly string[];
  readonly rest: readonly string[];
}

/** A text that is not UTF-8. */
interface RawText {
  /** It is quoted for SQL. */
  readonly column: string;
  /** Undefined if the text cannot be read again. */
  readonly bytes: Uint8Array | undefined;
}

export class RowCopier {
  /** The number of rows that were copied. */
  count = 0;
  readonly #quotedTable: string;
  readonly #columns: readonly string[];
  readonly #keyLength: number;
  readonly #byKey: string;
  readonly #insert: StatementSync;
  readonly #test: RowTest;
  /** The place of `filter_progress` in a row, or -1. */
  readonly #progressAt: number;

  constructor(
    private readonly salvaging: Salvaging,
    table: string,
    { key, rest }: CopiedColumns,
    isOwn: boolean,
  ) {
    const { file, target, losses } = salvaging;
    const columns = [...key, ...rest];
    this.#quotedTable = quoted(table);
    this.#columns = columns;
    this.#keyLength = key.length;
    this.#byKey = `WHERE (${key.map(quoted)}) = (${key.map(() => "?")})`;
    this.#insert = target.prepare(
      `INSERT OR ABORT INTO ${this.#quotedTable} (${columns.map(quoted)}) ` +
        `VALUES (${columns.map(() => "?")})`,
    );
    this.#test = new RowTest(file, table, columns, isOwn, losses.notes);
    this.#progressAt = isOwn ? columns.indexOf(PROGRESS_COLUMN) : -1;
  }

  /** Returns true if the row is sound and new. */
  copy(row: RowCells): boolean {
    this.salvaging.copied(roughBytes(row));
    // A garbled value must not cost its position the row. It is repaired after the copy.
    if (this.#progressAt >= 0 && isGarbledProgress(row[this.#progressAt])) {
      row = row.with(this.#progressAt, GARBLED_PROGRESS);
    }
    const rawTexts = row.some(hasReplacement) ? this.#rawTexts(row) : [];
    // The broker writes only UTF-8, but a table of the user's may hold any bytes as text.
    const hasGarbledText = rawTexts.some(({ bytes }) => this.#test.isBrokers || !bytes);
    if (hasGarbledText || !this.#test.passes(row)) return false;
    try {
      this.#insert.run(...row);
    } catch (error) {
      if (!REFUSED.includes(sqliteCode(error)!)) throw error;
      return false;
    }
    for (const text of rawTexts) this.#restore(row, text);
    this.count++;
    return true;
  }

  /** The runtime replaces the bytes of a text that are not UTF-8, so they are read again. */
  #rawTexts(row: RowCells): RawText[] {
    return this.#columns.filter((_, i) => hasReplacement(row[i])).map(quoted)
      .map((column) => ({ column, bytes: this.#storedBytes(row, column) }))
      .filter(({ bytes }) => !bytes || !isUtf8(bytes));
  }

  #storedBytes(row: RowCells, column: string): Uint8Array | undefined {
    const select = cached(
      this.salvaging.file.database,
      `SELECT CAST(${column} AS BLOB) b FROM ${this.#quotedTable} ${this.#byKey}`,
    );
    return this.salvaging.file.unlessUnreadable(() =>
      select.get(...this.#keyOf(row))?.b as Uint8Array
    );
  }

  #restore(row: RowCells, { column, bytes }: RawText): void {
    const update = `UPDATE ${this.#quotedTable} SET ${column} = CAST(? AS TEXT) ${this.#byKey}`;
    cached(this.salvaging.target, update).run(bytes!, ...this.#keyOf(row));
  }

  #keyOf(row: RowCells): RowCells {
    return row.slice(0, this.#keyLength);
  }
}

function roughBytes(row: RowCells): number {
  return row.reduce((sum: number, cell) => sum + ((cell as string)?.length ?? SMALL_CELL_BYTES), 0);
}

function hasReplacement(cell: unknown): boolean {
  return typeof cell === "string" && cell.includes("\ufffd");
}
