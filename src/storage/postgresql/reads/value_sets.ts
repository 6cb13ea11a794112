/**
 * Reads the latest messages for many topic filters in one SQL statement. This serves a SUBSCRIBE
 * with many filters.
 */
import { matches } from "../../../topics/filter.ts";
import type { Read, ValueSetsAnswer } from "../../database/requests/messages.ts";
import { LARGE_PAYLOAD_BYTES, TOPIC_COLUMN } from "../../database/requests/packing.ts";
import { rangesOf } from "../../index/topic_ranges.ts";
import { type ResultRow, rowsOf, type Runner, transposed, unnest } from "../client/statement.ts";
import { packed, PAGE_VALUE } from "./messages.ts";
import { inRange, patternOf } from "./values.ts";

const MOST_RETURNED = 4096;
/**
 * The maximum number of rows that one read examines. Without this limit, a wildcard filter could
 * scan very many rows to find a few matches.
 */
const MOST_EXAMINED = 65_536;

const RANGES = `${unnest(3, ["text", "text", "int", "text", "bigint", "int"])}
  AS given (start, past, filter, pattern, lowest, shortest)`;

/**
 * SQL that reads the latest messages for several topic filters. Each filter is given as ranges of
 * topic names, and the ranges are read in the given order.
 *
 * Each result row is one topic's message, followed by two extra columns:
 * - `filter`: the index of the topic filter that the row was read for.
 * - `fits`: true if the row is within the read's limits on bytes and on rows.
 */
const VALUE_SETS = `SELECT "offset", ${PAGE_VALUE}, filter, fits FROM (
    SELECT *, sum(size) OVER so_far - size AS earlier,
      sum(size) OVER so_far <= $2::float8 AND length(payload) < ${LARGE_PAYLOAD_BYTES}
        AND row_number() OVER so_far < ${MOST_RETURNED} AND seen < ${MOST_EXAMINED} AS fits
    FROM (SELECT *, row_number() OVER () AS seen FROM ${RANGES}, LATERAL (
        SELECT * FROM latest_values WHERE channel = $1 AND ${inRange("start", "past")}
        ORDER BY topic OFFSET 0) AS stored
      LIMIT ${MOST_EXAMINED}) AS examined
    WHERE topic LIKE pattern AND "offset" >= lowest AND length(payload) >= shortest
      OR seen = ${MOST_EXAMINED}
    WINDOW so_far AS (ROWS UNBOUNDED PRECEDING) LIMIT ${MOST_RETURNED}
  ) AS page WHERE earlier <= $2::float8`;

/**
 * Returns the latest messages of all matching topics, for each topic filter in order. If the limits
 * of one read are reached, the result covers only the filters that were read completely.
 */
export async function valueSets(
  runner: Runner,
  channel: string,
  { filters, maxBytes }: Extract<Read, { op: "valueSets" }>,
): Promise<ValueSetsAnswer> {
  const ranges = filters.flatMap(({ filter, from, deletions }, i) =>
    rangesOf(filter).map((range) => [...range, i, patternOf(filter), from, deletions ? 0 : 1])
  );
  const rows = await rowsOf(runner, VALUE_SETS, channel, maxBytes, ...transposed(ranges, 6));
  const complete = rows.find((row) => !row.at(-1))?.at(-2) ?? filters.length;
  const sets = Array.from({ length: complete }, (): ResultRow[] => []);
  for (const row of rows) {
    const i = row.at(-2);
    if (i < complete && matches(filters[i].filter, row[TOPIC_COLUMN])) sets[i].push(row);
  }
  return { records: packed(sets.flat()), counts: sets.map(({ length }) => length) };
}
