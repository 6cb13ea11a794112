/**
 * Builds the SELECT statements for queries and scans of ingest tables. The server chooses the
 * indexes.
 */
import { quoted } from "../../../config/ingest/names.ts";
import { type Column, type TableIndex } from "../../../config/ingest/table.ts";
import {
  DOCUMENT,
  type IngestQuery,
  type IngestScan,
  LONGEST_CELL,
  PLACED_AT,
} from "../../contract/ingest.ts";
import { repairedPath } from "../../tables/column_values.ts";
import { SHORT_DOCUMENT_BYTES } from "../../tables/long_documents.ts";
import type { ChosenLevels } from "../../tables/newest_by.ts";
import { EARLY_YEARS, earlyBelow } from "../../tables/times.ts";
import type { Statement } from "../client/statement.ts";
import { PostgresqlWhere } from "./where.ts";

/** The limit on the total size of the JSON payloads in one query result. */
const MOST_BYTES = 4 * 1024 * 1024;

/** In each result row, the last column is true if another matching row follows. */
export function querySelect(
  table: string,
  { topic, from, to, before, conditions, limit }: IngestQuery,
): Statement {
  const where = new PostgresqlWhere().compare("_topic", "=", topic).compare(
    "_received_at",
    ">=",
    from,
  )
    .compare("_received_at", "<", to).conditions(conditions);
  if (before !== undefined) {
    where.add(`(_received_at, _id) < (${where.bind(before.receivedAt)}, ${where.bind(before.id)})`);
  }
  const order = "ORDER BY _received_at DESC, _id DESC";
  return [
    `SELECT _id, _topic, _received_at, _message_id, doc, more FROM (
      SELECT *, sum(octet_length(doc)) OVER so_far AS bytes, row_number() OVER so_far AS place,
        lead(true, 1, false) OVER so_far AS more
      FROM (SELECT _id, _topic, _received_at, _message_id, doc::text FROM ${quoted(table)}
        WHERE ${where} ${order} LIMIT ${limit + 1}) AS newest
      WINDOW so_far AS (${order})
    ) AS page WHERE place = 1 OR bytes <= ${MOST_BYTES} ORDER BY place LIMIT ${limit}`,
    ...where.values,
  ];
}

/** A number that a cast to `numeric` accepts, unless it is very long. */
const NUMBER = String.raw`^\s*[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d{1,3})?\s*$`;

/** Returns the SQL for a scan's `PLACED_AT`. Its parameters are added to those of `where`. */
function placedSql({ name, source }: Column, where: PostgresqlWhere): string {
  if ("level" in source) return quoted(name);
  const text = (value: string) => `${where.bind(value)}::text`;
  // The JSON operators fail on a document with an escaped NUL or half of a surrogate pair.
  const [odd, space] = [String.raw`\\u(0000|d[89a-f]..)`, String.raw`\\u0020`].map(text);
  const doc = `regexp_replace(doc::text, ${odd}, ${space}, 'gi')::json`;
  const values = [source.path, repairedPath(source.path)].flatMap((path) =>
    path === undefined ? [] : `${doc} #>> ARRAY[${path.map((step) => text(`${step}`))}]`
  );
  const early = `CASE WHEN sent ~ ${text(NUMBER)} AND length(sent) < 999
    THEN sent::numeric < ${earlyBelow(source) ?? "NULL"}
    ELSE sent ~ ${text(`^(${EARLY_YEARS.join("|")})`)} END`;
  return `coalesce(t.${quoted(name)}, (SELECT t._received_at
    FROM (SELECT coalesce(${values}) AS sent OFFSET 0) found WHERE ${early}))`;
}

/** Two columns: the document if it is short, and else its size. */
const SHORT_DOCUMENT =
  `CASE WHEN octet_length(doc::text) <= ${SHORT_DOCUMENT_BYTES} THEN doc::text END,
  nullif(greatest(octet_length(doc::text), ${SHORT_DOCUMENT_BYTES}), ${SHORT_DOCUMENT_BYTES})`;

export function documentsSelect(table: string, ids: readonly number[]): Statement {
  return [`SELECT _id, doc::text FROM ${quoted(table)} WHERE _id = ANY($1::bigint[])`, ids];
}

/**
 * Returns the columns before the time in an index that can find the newest row of each group. More
 * text columns only split the groups.
 */
export function newestKeys(
  { newestBy = [], placed, time }: IngestScan,
  isText: (column: string) => boolean,
  indexes: readonly TableIndex[],
): readonly string[] | undefined {
  if (newestBy.length === 0) return undefined;
  return indexes
    .map(({ columns }) => columns.slice(0, Math.max(0, columns.indexOf(placed?.name ?? time))))
    .filter((keys) =>
      newestBy.every((column) => keys.includes(column)) &&
      keys.every((key) => newestBy.includes(key) || isText(key))
    ).sort((a, b) => a.length - b.length)[0];
}

/** @param indexed the result of `newestKeys` */
export function scanSelect(
  scan: IngestScan,
  isText: (column: string) => boolean,
  indexed: readonly string[] | undefined,
  levels: ChosenLevels,
): Statement {
  const table = quoted(scan.table);
  const time = quoted(scan.time);
  const where = new PostgresqlWhere().add(`${time} IS NOT NULL`).compare(scan.time, ">=", scan.from)
    .compare(scan.time, "<", scan.to).conditions(scan.conditions).matching(scan.filter);
  const topics = `${indexed}` === "_topic" ? scan.among.get("_topic") : undefined;
  for (const [column, values] of scan.among) if (values !== topics) where.among(column, values);
  if (scan.present !== undefined) where.add(`${quoted(scan.present)} IS NOT NULL`);
  if (scan.early) where.add(`${placedSql(scan.placed!, where)} IS NOT NULL`);
  if (scan.exceptIds !== undefined) {
    // The server hashes a subquery once, where it may search an array for each row.
    where.add(`_id NOT IN (SELECT unnest(${where.bind(`{${scan.exceptIds}}`)}::text::bigint[]))`);
  }
  if (scan.except !== undefined) {
    const { conditions, filter, among } = scan.except;
    const except = new PostgresqlWhere(where.values).conditions(conditions).matching(filter);
    for (const [column, values] of among) except.among(column, values);
    where.add(`(${except}) IS NOT TRUE`);
  }
  const cells = scan.columns.map((column) => {
    if (column === PLACED_AT) return placedSql(scan.placed!, where);
    if (column === DOCUMENT) return SHORT_DOCUMENT;
    return isText(column) ? `left(${quoted(column)}, ${LONGEST_CELL})` : quoted(column);
  });
  const rows = `${["_id", time, ...cells]} FROM ${table} t WHERE ${where}`;
  const { newestBy } = scan;
  if (newestBy === undefined) {
    return [`SELECT ${rows} ${scan.time === "_id" ? "ORDER BY 1" : ""}`, ...where.values];
  }
  const newest = `t.${time} DESC, t._id DESC`;
  if (newestBy.length === 0) return [`SELECT ${rows} ORDER BY ${newest} LIMIT 1`, ...where.values];
  const keys = (indexed ?? newestBy).map(quoted);
  const [own, group] = ["t", "g"].map((of) => keys.map((key) => `${of}.${key}`));
  const sorted = (test: string) =>
    `SELECT DISTINCT ON (${own}) ${rows} AND (${test}) ORDER BY ${own}, ${newest}`;
  if (indexed === undefined) return [sorted("true"), ...where.values];
  const last = `LATERAL (SELECT ${rows} AND (${own}) = (${group}) ORDER BY ${newest} LIMIT 1) last`;
  if (topics !== undefined) {
    const listed = [...new Set(topics)].filter((topic) => topic !== null).map((topic) =>
      where.bind(topic)
    );
    return [
      `SELECT last.* FROM unnest(ARRAY[${listed}]::text[]) g (_topic), ${last}`,
      ...where.values,
    ];
  }
  // PostgreSQL does not skip from group to group in an index, so a recursive query does that.
  const wanted = new PostgresqlWhere(where.values).matching(
    indexed.includes("_topic") ? scan.filter : undefined,
  );
  for (const [column, values] of scan.among) {
    if (indexed.includes(column)) wanted.among(column, values);
  }
  for (const [level, values] of indexed.includes("_topic") ? levels : []) {
    if (values.includes(null)) continue;
    const texts = values.map((value) => wanted.bind(value));
    wanted.add(`split_part(_topic, '/', ${level}) = ANY(ARRAY[${texts}]::text[])`);
  }
  const first = (test: string) =>
    `(SELECT ${own} FROM ${table} t WHERE (${own}) IS NOT NULL AND ${test} ORDER BY ${own} LIMIT 1)`;
  return [
    `WITH RECURSIVE saguin_groups AS (${first("true")} UNION ALL
      SELECT next.* FROM saguin_groups g, LATERAL ${first(`(${own}) > (${group})`)} next)
    SELECT last.* FROM (SELECT * FROM saguin_groups WHERE ${wanted}) g, ${last}
    UNION ALL (${sorted(own.map((key) => `${key} IS NULL`).join(" OR "))})`,
    ...where.values,
  ];
}
