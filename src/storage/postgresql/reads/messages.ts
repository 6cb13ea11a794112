/** Builds the SELECT statements that read stored messages. */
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
 * Returns a SELECT for up to `$2` rows ordered by `key`, with at most `$3` bytes of payload. The
 * first row is included whatever its size. The last column is true if another matching row follows.
 */
export function page(table: string, columns: string, condition: string, key = '"offset"'): string {
  return `SELECT "offset", ${columns}, more FROM (
      SELECT *, sum(length(payload)) OVER so_far AS bytes, row_number() OVER so_far AS place,
        lead(true, 1, false) OVER so_far AS more
      FROM ${table} WHERE ${condition}
      WINDOW so_far AS (ORDER BY ${key} ROWS UNBOUNDED PRECEDING) ORDER BY ${key} LIMIT $2
    ) AS page WHERE place = 1 OR bytes <= $3::float8 ORDER BY ${key}`;
}

/**
 * Takes one page of a SELECT's rows, and returns the page's last row if more rows follow. Returns
 * undefined if this is the final page.
 */
export function cutAt(rows: ResultRow[]): ResultRow | undefined {
  return rows.at(-1)?.at(-1) ? rows.at(-1) : undefined;
}

export function packed(rows: ResultRow[]): RecordPack {
  return packRows(rows as MessageRow[]);
}
