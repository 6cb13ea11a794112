/** Builds the SELECT statements that read stored messages. */
import {
  LARGE_PAYLOAD_BYTES,
  type MessageRow,
  packRows,
  type RecordPack,
} from "../../database/requests/packing.ts";
import type { ResultRow } from "../client/statement.ts";
import { COMMON_FIELDS, RECORD_FIELDS } from "../../database/columns/message_fields.ts";
import { messageColumns } from "../../database/columns/message_sql.ts";

export const MESSAGE = messageColumns(COMMON_FIELDS);
export const RECORD = messageColumns(RECORD_FIELDS);

const PAGE_PAYLOAD = `CASE WHEN length(payload) < ${LARGE_PAYLOAD_BYTES} THEN payload END`;

/** `PAGE_VALUE` and `PAGE_RECORD` leave out large payloads, which are read separately. */
export const PAGE_VALUE = messageColumns(COMMON_FIELDS, PAGE_PAYLOAD);
export const PAGE_RECORD = messageColumns(RECORD_FIELDS, PAGE_PAYLOAD);

/**
 * Returns a SELECT for one page of messages, ordered by `key`. The SQL parameter `$2` limits the
 * number of rows, and `$3` limits the payload bytes. The first row is always included, however
 * large. The last column is true if another matching row follows.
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
 * Returns the last row of a page of results, so that the next page can start after that row.
 * Returns undefined if no more rows follow.
 */
export function cutAt(rows: ResultRow[]): ResultRow | undefined {
  return rows.at(-1)?.at(-1) ? rows.at(-1) : undefined;
}

export function packed(rows: ResultRow[]): RecordPack {
  return packRows(rows as MessageRow[]);
}
