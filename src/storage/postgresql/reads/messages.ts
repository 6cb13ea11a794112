/** SELECTs whose rows are `MessageRow`s. */
import {
  FLAGS_SQL,
  messageColumns,
  type MessageRow,
  packRows,
  RECORD_FLAGS_SQL,
  type RecordPack,
} from "../../database/packing.ts";
import type { ResultRow } from "../statement.ts";

export const MESSAGE = messageColumns(FLAGS_SQL);
export const RECORD = messageColumns(RECORD_FLAGS_SQL, "client", "only_for");

/**
 * Up to `$2` rows in the order of `key`, until their payloads pass `$3` bytes, and always
 * one. The last column says whether the condition holds for a row after this one.
 */
export function page(table: string, columns: string, condition: string, key = '"offset"'): string {
  return `SELECT "offset", ${columns}, more FROM (
      SELECT *, sum(length(payload)) OVER so_far AS bytes, row_number() OVER so_far AS place,
        lead(true, 1, false) OVER so_far AS more
      FROM ${table} WHERE ${condition}
      WINDOW so_far AS (ORDER BY ${key} ROWS UNBOUNDED PRECEDING) ORDER BY ${key} LIMIT $2
    ) AS page WHERE place = 1 OR bytes <= $3::float8 ORDER BY ${key}`;
}

/** The last row of a page that ended before its rows did. */
export function cutAt(rows: ResultRow[]): ResultRow | undefined {
  return rows.at(-1)?.at(-1) ? rows.at(-1) : undefined;
}

export function packed(rows: ResultRow[]): RecordPack {
  return packRows(rows as MessageRow[]);
}
