/**
 * Scans a table of stored messages in short steps. A running statement cannot be interrupted, so
 * each statement reads only a limited part of an index.
 *
 * A cursor object records where the next step continues. The cursor holds index keys instead of a
 * row count, because rows can be inserted and deleted between steps.
 *
 * Guarantees:
 * - A row that exists during the whole scan is returned exactly once.
 * - A scan in `_id` order leaves no gaps below the last id that it returned.
 */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { Column } from "../../../config/ingest/table.ts";
import { matches } from "../../../topics/filter.ts";
import { DOCUMENT, type IngestScan } from "../../contract/ingest.ts";
import { SHORT_DOCUMENT_BYTES } from "../../tables/long_documents.ts";
import { chosenLevels, newestByTopic, newestLevels } from "../../tables/newest_by.ts";
import { definitionOf, jsonValueSql, placedSql } from "./column_sql.ts";
import { storedIndexes } from "./index_list.ts";
import { rowSql, storedTypes } from "./row_sql.ts";
import { keyBatches, successorsIn } from "./scan_keys.ts";
import { passesTopic, planOf, type ScanPlan } from "./scan_plan.ts";
import { BETWEEN_DOCUMENTS, type RawCell } from "./scan_rows.ts";
import { hasLongTopics, revisedPlan } from "./scan_sample.ts";
import { type SqlValue, Where } from "./where.ts";
import { cached } from "../workers/connection/statements.ts";

const MOST_STRIDE = 1_000;
const PIECE_MS = 5;
const PIECE_CHARACTERS = 128 * 1024;
const IS_SHORT = `octet_length(doc) <= ${SHORT_DOCUMENT_BYTES}`;

export interface ScanCursor {
  readonly plan: ScanPlan;
  /** The SQL expression that formats one row as a JSON array. */
  readonly row: string;
  readonly raw: readonly RawCell[];
  /** Replaces the scan's list for the index's first column. The cursor ends after these keys. */
  readonly keys?: readonly SqlValue[];
  /**
   * Identifies the group of index entries that the scan is reading. For an index on (site, device,
   * time), this is `[site, device]`. It is `[site]` while the scan looks for the next device, and
   * `[]` while it looks for the next site.
   */
  strand: SqlValue[];
  /**
   * The index key whose rows the scan has just finished reading. For an index on (device, time),
   * this is a device's name, and the scan continues with the next device.
   */
  finished?: SqlValue;
  /**
   * The scan's position within the rows of the current index key. For an index on (device, time),
   * this is the time reached for the current device. Undefined until the scan starts on that key.
   */
  place?: ScanPosition;
  ended: boolean;
}

interface ScanPosition {
  /** The value reached in the sort column, which is usually the time. */
  at: SqlValue;
  /**
   * Lets the scan resume among index entries that have the same sort value, such as rows with the
   * same time. The remaining index columns tell these entries apart.
   *
   * - An empty list: none of these entries has been read yet.
   * - A list of values: the remaining index columns of the last entry read. If the list has only
   *   the first few columns, all entries with those values have been read.
   * - Undefined: all of these entries have been read.
   */
  equals: SqlValue[] | undefined;
  stride: number;
  found: boolean;
}

export interface ScanPiece {
  /**
   * The rows that one step of the scan found, as the text of a JSON array. One string is several
   * times faster to send to the main thread than an object per row.
   */
  readonly rows: string;
  /** For a scan of `DOCUMENT`, each row's document after a separator. A long one is left out. */
  readonly documents: string;
  readonly cursor: ScanCursor;
  /** Only the first piece has these. Whenever the cursor ends, the scan goes on with the next batch. */
  readonly laterKeys?: SqlValue[][];
}

/** For each connection that has the scans' functions, the ids that its current scan leaves out. */
const leftOut = new WeakMap<DatabaseSync, ReadonlySet<unknown>>();

/** @param columns the configured columns that the scan uses. Only its first step needs them. */
export function readScan(
  database: DatabaseSync,
  scan: IngestScan,
  from: ScanCursor | undefined,
  columns: readonly Column[] = [],
): ScanPiece {
  if (!leftOut.has(database)) {
    database.function(
      "topic_matches",
      {},
      (filter, topic) => Number(matches(`${filter}`, `${topic}`)),
    );
    database.function("is_left_out", {}, (id) => Number(leftOut.get(database)!.has(Number(id))));
  }
  leftOut.set(database, new Set(scan.exceptIds));
  if (scan.filter !== undefined && !/[+#]/.test(scan.filter) && !scan.among.has("_topic")) {
    scan = { ...scan, filter: undefined, among: new Map(scan.among).set("_topic", [scan.filter]) };
  }
  if (from !== undefined) return new Walk(database, scan, from).piece();
  const cursor = firstCursor(database, scan, columns);
  const [keys, ...laterKeys] = keyBatches(database, scan, cursor.plan);
  return { ...new Walk(database, scan, { ...cursor, keys }).piece(), laterKeys };
}

/** Returns the documents of the rows that have these ids and still exist. */
export function readDocuments(
  database: DatabaseSync,
  table: string,
  ids: readonly number[],
): unknown[] {
  const sql = `SELECT _id, iif(json_valid(doc), doc, '{}') FROM ${quoted(table)} ` +
    "WHERE _id IN (SELECT value FROM json_each(?))";
  return cached(database, sql, "arrays").all(JSON.stringify(ids));
}

function firstCursor(
  database: DatabaseSync,
  scan: IngestScan,
  configured: readonly Column[],
): ScanCursor {
  const indexes = storedIndexes(database, scan.table);
  const types = storedTypes(database, scan.table);
  const declared = withCurrentDefinition(database, scan, configured);
  const guess = (of: IngestScan) => planOf(of, indexes, (column) => types.get(column) === "TEXT");
  const guessed = guessWithLevels(database, scan, declared, guess);
  const plan = revisedPlan(database, scan, guessed, indexes, declared);
  const indexed = indexes.find(({ name }) => name === plan.index)?.columns ?? [];
  const raw: RawCell[] = [];
  const row = rowSql(scan, types, (column, at) => {
    const source = declared.find(({ name }) => name === column)?.source;
    const cheaper = source && !indexed.includes(column) && rawSql(scan, column, source);
    if (!cheaper) return undefined;
    raw.push([at, source]);
    return cheaper;
  });
  return { plan, row, raw, strand: [], ended: false };
}

/** Finds the newest rows by an index on the topic, if none has the levels that the scan names. */
function guessWithLevels(
  database: DatabaseSync,
  scan: IngestScan,
  declared: readonly Column[],
  guess: (scan: IngestScan) => ScanPlan,
): ScanPlan {
  const own = guess(scan);
  const levels = newestLevels(scan, declared);
  if (levels.length === 0) return own;
  if (own.newestOnly && levels.every((name) => own.leading.includes(name))) return own;
  const byTopic = guess(newestByTopic(scan, levels));
  const takesTopics = own.leading.includes("_topic");
  return byTopic.newestOnly && (takesTopics || hasLongTopics(database, scan.table))
    ? { ...byTopic, levels: chosenLevels(scan, declared) }
    : own;
}

/** A column can keep the SQL of an earlier release, whose values only that SQL gives. */
function withCurrentDefinition(
  database: DatabaseSync,
  { table }: IngestScan,
  columns: readonly Column[],
): Column[] {
  if (columns.length === 0) return [];
  const sql = cached(database, "SELECT sql FROM sqlite_schema WHERE name = ? COLLATE NOCASE")
    .get(table)?.sql as string | undefined;
  return columns.filter((column) =>
    column.type === "TIMESTAMP" ||
    [false, true].some((indexed) => sql?.includes(definitionOf(column, indexed)))
  );
}

/** Returns the SQL of a `RawCell`, which takes a fraction of the time of the generated column. */
function rawSql(scan: IngestScan, column: string, source: Column["source"]): string | undefined {
  if ("level" in source) return "_topic";
  const value = scan.aggregated?.includes(column) ? jsonValueSql(source.path) : undefined;
  // The value can be a text of any length.
  return value && `iif(${IS_SHORT}, ${value}, ${quoted(column)})`;
}

class Walk {
  readonly #source: string;
  readonly #along: string;
  readonly #chosen: Where;
  /** By column, what follows each value that the scan lists. */
  readonly #successors = new Map<string, Map<SqlValue | undefined, SqlValue>>();
  #rows = "";
  #documents = "";

  constructor(
    private readonly database: DatabaseSync,
    private readonly scan: IngestScan,
    private readonly cursor: ScanCursor,
  ) {
    const { index, along } = cursor.plan;
    this.#source = `${quoted(scan.table)} ${
      index === undefined ? "NOT INDEXED" : `INDEXED BY ${quoted(index)}`
    }`;
    this.#along = quoted(along);
    this.#chosen = chosen(scan, cursor.plan.leading);
  }

  piece(): ScanPiece {
    const { cursor } = this;
    const until = performance.now() + PIECE_MS;
    do {
      if (cursor.plan.leading[0] === "_id") this.#readListedIds();
      else if (cursor.strand.length < cursor.plan.leading.length) this.#descend();
      else {
        const place = cursor.place ??= this.#begin();
        if (place.equals === undefined) this.#readStretch(place);
        else this.#readEquals(place, place.equals);
      }
    } while (
      !cursor.ended && this.#rows.length + this.#documents.length < PIECE_CHARACTERS &&
      performance.now() < until
    );
    return { rows: `[${this.#rows.slice(1)}]`, documents: this.#documents, cursor };
  }

  /** `finished` is the number of listed ids that have been read. */
  #readListedIds(): void {
    const { cursor } = this;
    const ids = [...new Set(this.scan.among.get("_id")!.map(Number))];
    const from = Number(cursor.finished ?? 0);
    const some = JSON.stringify(ids.slice(from, from + MOST_STRIDE));
    this.#take(this.#begin(), new Where().add("_id IN (SELECT value FROM json_each(?))", some));
    cursor.finished = from + MOST_STRIDE;
    cursor.ended = cursor.finished >= ids.length;
  }

  #descend(): void {
    const { cursor, scan } = this;
    const column = cursor.plan.leading[cursor.strand.length];
    const value = this.#following(column, cursor.finished);
    if (value === undefined) return this.#ascend();
    const passed = column === "_topic" && !passesTopic(`${value}`, scan, cursor.plan);
    cursor.finished = passed ? value : undefined;
    if (!passed) cursor.strand.push(value);
  }

  #ascend(): void {
    const { cursor } = this;
    cursor.ended = cursor.strand.length === 0;
    cursor.finished = cursor.strand.pop();
    cursor.place = undefined;
  }

  #following(column: string, after: SqlValue | undefined): SqlValue | undefined {
    const { strand, keys } = this.cursor;
    const listed = strand.length === 0 && keys || this.scan.among.get(column);
    if (listed !== undefined) {
      return this.#successors.getOrInsertComputed(column, () => successorsIn(listed)).get(after);
    }
    const name = quoted(column);
    const where = this.#inStrand();
    if (after !== undefined) where.after(name, after);
    return this.#value(name, where, name, 0);
  }

  #begin(): ScanPosition {
    const { along, newestOnly } = this.cursor.plan;
    const { time, from = -Infinity, to = Infinity } = this.scan;
    if (newestOnly) return { at: to, equals: undefined, stride: 0, found: false };
    const begun = { stride: MOST_STRIDE, found: false };
    // The first id may not exist yet. It has to be read in the same step as the ids that follow it.
    if (time === "_id") return { at: Math.ceil(from) - 1, equals: undefined, ...begun };
    return { at: along === time ? from : null, equals: [], ...begun };
  }

  #readStretch(place: ScanPosition): void {
    const { along, newestOnly } = this.cursor.plan;
    const { time, from = -Infinity, to = Infinity } = this.scan;
    const name = this.#along;
    const beyond = () =>
      newestOnly
        ? this.#inStrand().add(`${name} < ?`, place.at)
        : this.#inStrand().after(name, place.at);
    const rest = beyond();
    if (newestOnly) rest.add(`${name} >= ?`, from);
    else if (along === time) rest.add(`${name} < ?`, to);
    const end = this.#value(name, rest, newestOnly ? `${name} DESC` : name, place.stride);
    if (end === undefined) {
      this.#take(place, rest);
      return this.#ascend();
    }
    if (place.stride > 0) {
      this.#take(place, beyond().add(`${name} ${newestOnly ? ">" : "<"} ?`, end));
    }
    place.at = end;
    place.equals = [];
    place.stride = Math.min(MOST_STRIDE, place.stride * 4 + 4);
  }

  /**
   * Reads the next batch of index entries that have the same sort value, usually the same time.
   * There can be very many such entries, for example from a device whose clock has stopped.
   */
  #readEquals(place: ScanPosition, after: readonly SqlValue[]): void {
    const trailing = this.cursor.plan.trailing.map(quoted);
    const depth = Math.max(0, after.length - 1);
    const fixed = after.slice(0, depth);
    const where = this.#inStrand().add(`${this.#along} IS ?`, place.at);
    fixed.forEach((value, i) => where.add(`${trailing[i]} IS ?`, value));
    if (after.length > 0) where.after(trailing[depth], after[depth]);
    if (this.#take(place, where) === MOST_STRIDE) {
      const open = trailing.slice(depth);
      const last = open.map((name) => this.#value(name, where, `${open}`, MOST_STRIDE - 1)!);
      place.equals = [...fixed, ...last];
    } else place.equals = depth > 0 ? fixed : undefined;
    if (place.equals === undefined && place.found && this.cursor.plan.newestOnly) this.#ascend();
  }

  /** Returns the number of index entries read. */
  #take(place: ScanPosition, stretch: Where): number {
    const [outer, inner] = this.scan.columns.includes(DOCUMENT)
      ? [
        `group_concat(short, '${BETWEEN_DOCUMENTS}') FILTER (WHERE row NOTNULL) AS documents, `,
        `iif(${IS_SHORT}, doc, '') AS short, `,
      ]
      : ["", ""];
    const { entries, rows, documents } = this.#lastArrivals(stretch) ?? this.#get(
      `SELECT ${outer}count(*) AS entries, group_concat(row) AS rows FROM (SELECT ${inner}` +
        `CASE WHEN ${this.#chosen.test} THEN ${this.cursor.row} END AS row ` +
        `FROM ${this.#source} ${stretch} LIMIT ${MOST_STRIDE})`,
      [...this.#chosen.values, ...stretch.values],
    )!;
    if (rows !== null) {
      this.#rows += `,${rows}`;
      if (outer !== "") this.#documents += BETWEEN_DOCUMENTS + (documents ?? "");
      place.found = true;
    }
    return Number(entries);
  }

  /**
   * Reads only the row of each group that arrived last, if the scan wants the newest early rows. No
   * index orders these, and the test for an early time parses the document. Returns undefined unless
   * all such rows match.
   */
  #lastArrivals(stretch: Where): Record<string, SqlValue> | undefined {
    const { early, newestBy, table } = this.scan;
    if (!early || newestBy === undefined || this.cursor.plan.newestOnly) return undefined;
    const by = newestBy.map(quoted);
    const found = this.#get(
      "SELECT total(entries) AS entries, group_concat(row) AS rows, count(*) - count(row) AS misses " +
        `FROM (SELECT "a.entries" AS entries, CASE WHEN ${this.#chosen.test} ` +
        `THEN ${this.cursor.row} END AS row FROM (SELECT max(_id) AS "a.id", count(*) AS "a.entries" ` +
        `FROM (SELECT ${["_id", ...by]} FROM ${this.#source} ${stretch} LIMIT ${MOST_STRIDE}) ` +
        `GROUP BY ${["NULL", ...by]}) CROSS JOIN ${quoted(table)} ON _id = "a.id")`,
      [...this.#chosen.values, ...stretch.values],
    )!;
    return found.misses === 0n ? found : undefined;
  }

  #value(name: string, where: Where, order: string, skip: number): SqlValue | undefined {
    // ORDER BY prefers an alias to a column, and no column has a dot in its name.
    const sql =
      `SELECT iif(instr(${name}, char(0)), CAST(${name} AS BLOB), ${name}) AS "a.value" ` +
      `FROM ${this.#source} ${where} ORDER BY ${order} LIMIT 1 OFFSET ?+0`;
    const values = [...where.values, skip];
    const value = this.#get(sql, values)?.["a.value"];
    // JSON can encode a NUL or half a surrogate pair, and only reading bytes returns those
    // unchanged.
    if (typeof value !== "string" || !value.includes("\ufffd") || name === '"_topic"') return value;
    return this.#get(`SELECT CAST("a.value" AS BLOB) AS bytes FROM (${sql})`, values)!.bytes;
  }

  #inStrand(): Where {
    const { plan, strand } = this.cursor;
    const where = new Where();
    strand.forEach((value, i) => where.add(`${quoted(plan.leading[i])} IS ?`, value));
    return where;
  }

  #get(sql: string, values: readonly SqlValue[]): Record<string, SqlValue> | undefined {
    const statement = cached(this.database, sql, "bigints");
    return statement.get(...values) as Record<string, SqlValue> | undefined;
  }
}

/**
 * @param leading the columns that the index lookup already filters. These columns need no `IN`
 *   condition or topic filter.
 */
function chosen(scan: Omit<IngestScan, "table" | "columns">, leading: readonly string[]): Where {
  const { time, from = -Infinity, to = Infinity, filter, present, except } = scan;
  // BETWEEN computes a generated column only once.
  const where = new Where().add(`${quoted(time)} BETWEEN ? AND ?`, from, justBelow(to))
    .conditions(scan.conditions);
  for (const [column, values] of scan.among) {
    if (!leading.includes(column)) where.among(column, values);
  }
  if (present !== undefined) where.add(`${quoted(present)} IS NOT NULL`);
  if (filter !== undefined && !leading.includes("_topic")) {
    where.add("topic_matches(?, _topic)", filter);
  }
  if (scan.early) where.add(`${placedSql(scan.placed!)} IS NOT NULL`);
  // A scan runs a statement for each group, and a list would be bound again for each.
  if (scan.exceptIds !== undefined) where.add("NOT is_left_out(_id)");
  if (except !== undefined) {
    const { test, values } = chosen({ ...except, time }, []);
    where.add(`(${test}) IS NOT 1`, ...values);
  }
  return where;
}

function justBelow(limit: number): number {
  if (limit === 0) return -Number.MIN_VALUE;
  const number = Float64Array.of(limit);
  new BigInt64Array(number.buffer)[0] += limit > 0 ? -1n : 1n;
  return number[0];
}
