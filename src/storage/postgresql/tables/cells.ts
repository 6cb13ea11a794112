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
} from "../../../config/ingest/table.ts";
import type { Cell } from "../../contract/ingest.ts";
import { utf8Length } from "../../record.ts";
import { RowValues } from "../../tables/column_values.ts";

/**
 * INTEGER maps to `numeric`, because a payload can supply a fraction or a very large number, which
 * must be kept exactly.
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

/** NUL characters are replaced, and a text that is too long for its index becomes NULL. */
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

/** Texts that do not fit become NULL. */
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
  // These indexes have so many text columns that one entry may become too long.
  const texts = new Set(columns.filter(({ type }) => type === "TEXT").map(({ name }) => name));
  const crowded = indexesOf(table).map((index) => index.columns.filter((name) => texts.has(name)))
    .filter(({ length }) => length * LONGEST_INDEXED > LONGEST_GROUP)
    .map((names) => ({
      names,
      at: names.map((name) => columns.findIndex((each) => each.name === name)),
    }));
  return (topic, doc) => {
    if (columns.length === 0) return [];
    const row = new RowValues(topic, doc);
    const cells = columns.map((column) => {
      const cell = row.cell(column);
      if (column.type === "INTEGER" && Number.isInteger(cell) && !Number.isSafeInteger(cell)) {
        const written = row.text(column.source)!;
        if (/^-?\d+$/.test(written)) return written;
      }
      return storable(cell, indexed.has(column.name));
    });
    for (const { names, at } of crowded) {
      storableGroup(names, at.map((i) => cells[i])).forEach((cell, i) => cells[at[i]] = cell);
    }
    return cells;
  };
}
