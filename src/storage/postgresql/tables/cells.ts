/**
 * Extracts the column values of an ingest table from each message, in the broker and not in SQL.
 * PostgreSQL's generated columns are not used, because adding one rewrites the table under a lock.
 * A bad payload could also make a generated column's expression fail.
 */
import {
  type Column,
  columnsOf,
  type ColumnType,
  indexesOf,
  type IngestTable,
} from "../../../config/ingest_table.ts";
import type { Cell } from "../../ingest.ts";
import { utf8Length } from "../../record.ts";
import { columnValue, foundAt } from "../../tables/column_values.ts";

/**
 * Maps each column type in the broker's configuration to a PostgreSQL type. INTEGER maps to
 * `numeric`, because a payload can supply a fraction or a very large number, which must be kept
 * exactly.
 */
export const SQL_TYPES: Readonly<Record<ColumnType, string>> = {
  TEXT: "text",
  REAL: "float8",
  INTEGER: "numeric",
  TIMESTAMP: "bigint",
};

/**
 * The maximum length in bytes of a text in an indexed column. A longer text is stored as NULL, but
 * remains in the row's JSON payload. PostgreSQL refuses index entries above about 2,700 bytes, and
 * one entry can hold several columns.
 */
export const LONGEST_INDEXED = 512;

/**
 * Returns a value that PostgreSQL can store. NUL characters are replaced, and a text that is too
 * long for its index becomes NULL.
 */
export function storable<T>(cell: T, indexed = false): T | string | null {
  if (typeof cell !== "string") return cell;
  return indexed && utf8Length(cell) > LONGEST_INDEXED ? null : cell.replaceAll("\0", "\ufffd");
}

/**
 * The maximum total bytes of text in the GROUP BY columns of one row of aggregates. These columns
 * must fit in one PostgreSQL index entry, which holds about 2,700 bytes. The remaining 400 bytes
 * are left for numbers and the time.
 */
const LONGEST_GROUP = 2_304;

/**
 * Returns the values of the GROUP BY columns `by` in a form that fits into one PostgreSQL index
 * entry. Texts that do not fit become NULL.
 */
export function storableGroup<T>(
  by: readonly string[],
  group: readonly T[],
): (T | string | null)[] {
  let room = LONGEST_GROUP;
  return by.map((column, i) => {
    const cell = storable(group[i], column !== "_topic");
    const bytes = typeof cell === "string" ? utf8Length(cell) : 0;
    if (bytes > room) return null;
    room -= bytes;
    return cell;
  });
}

/** Returns a function that computes a row's column values, in the order of `columns`. */
export function cellMaker(
  table: IngestTable,
  columns: readonly Column[] = columnsOf(table),
): (topic: string, doc: string) => Cell[] {
  const indexed = new Set(indexesOf(table).flatMap((index) => index.columns));
  return (topic, doc) => {
    const parsed = columns.length === 0 ? undefined : JSON.parse(doc);
    let exact: unknown;
    return columns.map((column) => {
      const found = foundAt(column.source, topic, parsed);
      const cell = columnValue(column, found);
      const number = column.type === "TEXT" ? found : column.type === "INTEGER" && cell;
      if (Number.isInteger(number) && !Number.isSafeInteger(number)) {
        exact ??= withDigits(doc);
        const written = String(foundAt(column.source, topic, exact));
        if (/^-?\d+$/.test(written)) return written;
      }
      return storable(cell, indexed.has(column.name));
    });
  };
}

/** Every integer with fewer characters than this fits a JavaScript number exactly. */
const LONG_INTEGER = 16;

/**
 * Parses a valid JSON document, and returns each number that can be very large as its source text.
 * No digits are lost in this way.
 */
function withDigits(doc: string): unknown {
  let quoted = "";
  let copied = 0;
  for (let at = 0; at < doc.length; at++) {
    if (doc[at] === '"') {
      for (at++; doc[at] !== '"'; at++) if (doc[at] === "\\") at++;
    } else if (doc[at] === "-" || isDigit(doc[at])) {
      const start = at;
      while (isDigit(doc[at + 1]) || "+-.eE".includes(doc[at + 1])) at++;
      const number = doc.slice(start, at + 1);
      if (number.length < LONG_INTEGER && !/e/i.test(number)) continue;
      quoted += `${doc.slice(copied, start)}"${number}"`;
      copied = at + 1;
    }
  }
  return JSON.parse(quoted + doc.slice(copied));
}

function isDigit(character: string): boolean {
  return character >= "0" && character <= "9";
}
