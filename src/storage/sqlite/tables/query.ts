import type { DatabaseSync } from "node:sqlite";
import { quoted, timeIndex, topicIndex } from "../../../config/ingest/names.ts";
import type { IngestCondition, IngestedRow, IngestPlace } from "../../contract/ingest.ts";
import type { IngestPiece, IngestRead } from "../../database/requests/ingest_messages.ts";
import { isInSchema } from "./index_list.ts";
import { Where } from "./where.ts";
import { cached, iterate } from "../workers/connection/statements.ts";

/**
 * A query uses the index of a filtered column only if at most this many rows match. The matching
 * rows must be sorted by time afterwards, and sorting more rows would be too slow.
 */
const MOST_INDEXED = 2_000;

type DocumentRow = [
  id: number,
  topic: string,
  receivedAt: number,
  messageId: string | null,
  doc: string,
  isJson: 0 | 1,
];

/**
 * Runs one step of a query on a table of stored messages. A query is split into short steps, so
 * that it never blocks other reads for long.
 *
 * If an index finds few matching rows, one step answers the whole query. If not, each step examines
 * the next `read.scan` rows, newest first.
 */
export function readIngested(database: DatabaseSync, read: IngestRead): IngestPiece {
  const { table } = read;
  const conditions = withoutTexts(read.conditions);
  for (const [columns, index] of read.indexes) {
    const own = [];
    for (const column of columns.split(",")) {
      const on = conditions.filter((condition) => condition.column === column);
      own.push(...on);
      if (!on.some(({ is }) => is === "=")) break;
    }
    if (own.length === 0 || !isInSchema(database, index)) continue;
    const where = new Where().conditions(own);
    const { n } = cached(
      database,
      `SELECT count(*) AS n FROM (SELECT 1 FROM ${quoted(table)} INDEXED BY ${quoted(index)} ` +
        `${where} LIMIT ${MOST_INDEXED + 1})`,
    ).get(...where.values) as { n: number };
    if (n > MOST_INDEXED) continue;
    return take(database, read, index, within(read).conditions(conditions), undefined);
  }
  const index = read.topic === undefined ? timeIndex(table) : topicIndex(table);
  const range = within(read);
  const last = cached(
    database,
    `SELECT _received_at, _id FROM ${quoted(table)} INDEXED BY ${quoted(index)} ${range} ` +
      "ORDER BY _received_at DESC, _id DESC LIMIT 1 OFFSET ?",
    "arrays",
  ).get(...range.values, read.scan - 1) as unknown as [number, number] | undefined;
  let end: IngestPlace | undefined;
  if (last !== undefined) {
    const [receivedAt, id] = last;
    end = { receivedAt, id };
    range.add("_received_at >= ?", receivedAt);
    range.add("(_received_at > ? OR _id >= ?)", receivedAt, id);
  }
  return take(database, read, index, range.conditions(conditions), end);
}

/**
 * Adds conditions so that text values do not match a numeric `>` or `>=` comparison. A numeric
 * column of the oldest format may hold text, and SQLite sorts all text after all numbers. The added
 * condition is `column < ''`, which only numbers satisfy.
 */
function withoutTexts(conditions: readonly IngestCondition[]): IngestCondition[] {
  const open = conditions.filter(({ is, value }) =>
    is.startsWith(">") && typeof value !== "string"
  );
  return [...conditions, ...open.map(({ column }) => ({ column, is: "<", value: "" } as const))];
}

/** Restricts a read to its topic and range, but not to its `conditions`. */
function within({ topic, from, to, before }: IngestRead): Where {
  const where = new Where();
  if (topic !== undefined) where.add("_topic = ?", topic);
  if (from !== undefined) where.add("_received_at >= ?", from);
  if (to !== undefined) where.add("_received_at < ?", to);
  if (before !== undefined) {
    where.add("_received_at <= ?", before.receivedAt);
    where.add("(_received_at < ? OR _id < ?)", before.receivedAt, before.id);
  }
  return where;
}

/**
 * @param end the position at which this step's part of the table ends, or undefined if this is the
 *   last part. The next step begins at `end`, unless a limit stops this step earlier.
 */
function take(
  database: DatabaseSync,
  { table, limit, room }: IngestRead,
  index: string,
  where: Where,
  end: IngestPlace | undefined,
): IngestPiece {
  const found = iterate<DocumentRow>(
    database,
    "SELECT _id, _topic, _received_at, _message_id, doc, json_valid(doc) " +
      `FROM ${quoted(table)} INDEXED BY ${quoted(index)} ${where} ` +
      "ORDER BY _received_at DESC, _id DESC LIMIT ?",
    [...where.values, limit + 1],
    "arrays",
  );
  const rows: IngestedRow[] = [];
  let characters = 0;
  for (
    const row of found
  ) {
    const [id, topic, receivedAt, messageId, doc, isJson] = row;
    characters += doc.length;
    if (rows.length === limit || characters > room && rows.length > 0) {
      const { receivedAt, id } = rows.at(-1)!;
      return { rows, next: { receivedAt, id }, full: true };
    }
    rows.push({ id, topic, receivedAt, messageId, doc, isJson: isJson === 1 });
  }
  return { rows, next: end, full: false };
}
