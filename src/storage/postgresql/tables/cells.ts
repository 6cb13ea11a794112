/**
 * What the columns of an ingest table hold. The broker works them out: a generated column would rewrite the
 * table under a lock when it is added, and a payload could make it fail.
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

/** An INTEGER column keeps a fraction, and every digit. */
export const SQL_TYPES: Readonly<Record<ColumnType, string>> = {
  TEXT: "text",
  REAL: "float8",
  INTEGER: "numeric",
  TIMESTAMP: "bigint",
};

/** An index refuses an entry of some 2,700 bytes. A longer text than this stays in the document alone. */
export const LONGEST_INDEXED = 512;

/** PostgreSQL has no text with a NUL in it. */
export function storable<T>(cell: T, indexed = false): T | string | null {
  if (typeof cell !== "string") return cell;
  return indexed && utf8Length(cell) > LONGEST_INDEXED ? null : cell.replaceAll("\0", "\ufffd");
}

/** What the texts of a rollup's group may have together, beside its numbers and its bucket. */
const LONGEST_GROUP = 2_304;

/** The cells of the columns `by` as a rollup's index takes them. Texts that find no room are NULL. */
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

/** Makes the cells of a row, in the order of `columns`. */
export function cellMaker(
  table: IngestTable,
  columns: readonly Column[] = columnsOf(table),
): (topic: string, doc: string) => Cell[] {
  const indexed = new Set(indexesOf(table).flatMap((index) => index.columns));
  return (topic, doc) => {
    const parsed = columns.length === 0 ? undefined : JSON.parse(doc);
    return columns.map((column) => {
      const found = foundAt(column.source, topic, parsed);
      const cell = columnValue(column, found);
      const number = column.type === "TEXT" ? found : column.type === "INTEGER" && cell;
      if (Number.isInteger(number) && !Number.isSafeInteger(number)) {
        const written = String(foundAt(column.source, topic, withDigits(doc)));
        if (/^-?\d+$/.test(written)) return written;
      }
      return storable(cell, indexed.has(column.name));
    });
  };
}

/** A document whose numbers are as they were written. */
function withDigits(doc: string): unknown {
  return JSON.parse(
    doc,
    (_, value, context?: { source: string }) => typeof value === "number" ? context!.source : value,
  );
}
