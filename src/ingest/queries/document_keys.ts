/**
 * Lets a query use JSON keys of the stored payloads as if they were table columns. This applies to
 * tables for which no payload columns are configured. The broker parses the JSON itself, so that
 * every database gives the same result.
 */
import { pathOf } from "../../config/ingest/items.ts";
import { columnName, FIXED_COLUMNS } from "../../config/ingest/names.ts";
import {
  type Column,
  columnsOf,
  type ColumnType,
  type DocumentPath,
  type IngestTable,
} from "../../config/ingest/table.ts";
import {
  type Cell,
  DOCUMENT,
  type IngestAnswer,
  type IngestCondition,
  type IngestedRow,
  type IngestQuery,
  type IngestScan,
  type IngestStore,
  LONGEST_CELL,
  type ScannedRow,
} from "../../storage/contract/ingest.ts";
import { numberOf, RowValues } from "../../storage/tables/column_values.ts";
import { matches } from "../../topics/filter.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { invalidPartOf } from "../payloads/invalid_values.ts";

/** The search for keys examines this many of the newest rows, and at most this many topics. */
const SAMPLE_ROWS = 200;
export const MOST_KEYS = 100;
const LONGEST_KEY = 200;
const ROWS_A_PAGE = 1_000;

/** When this time limit is reached, a search returns the rows found so far. */
const LONGEST_SEARCH_MS = 2_000;
const MOST_CHARACTERS = 4 * 1024 * 1024;

/** If a payload has a key with one of these names, a query must call that key `doc.<key>`. */
const RESERVED = new Set([...FIXED_COLUMNS, "time", "_time", "topic", "received_at", "message_id"]);

interface FoundKeys {
  /** A column has the type REAL if its key holds a number in any examined payload. */
  readonly columns: ReadonlyMap<string, Column>;
  /** False if the table has more topics or keys than the search may examine. */
  readonly complete: boolean;
  /** The names of the wanted columns that have a value in an examined payload. */
  readonly present: ReadonlySet<string>;
}

export function hasNoPayloadColumns(table: IngestTable): boolean {
  return columnsOf(table).every(({ source }) => "level" in source);
}

function keyColumn(name: string, path: DocumentPath, type: ColumnType): Column {
  return { name, type, source: { path, decimalComma: false } };
}

/**
 * The key is a path as in a column's `from`. A payload key that itself has brackets or quotes in
 * it, such as `a[0]`, comes first.
 */
export function queriedColumn(key: string): Column {
  const text = key.replace(/^doc\./, "");
  const source = { path: text.split("."), otherPath: pathOf(text), decimalComma: false };
  return { name: columnName(key), type: "REAL", source };
}

/**
 * Finds the keys that occur in the recent JSON payloads of a table.
 * @param filter the topic filter of the query
 * @param ofEachTopic true to examine the newest row of each topic too
 * @param wanted columns to look for, also inside arrays
 * @param onlyWanted true if the other keys are of no interest
 */
export async function findKeys(
  store: IngestStore,
  table: number,
  filter: string | undefined,
  ofEachTopic: boolean,
  wanted: readonly Column[] = [],
  onlyWanted = false,
): Promise<FoundKeys> {
  const levels = columnsOf(store.tables[table]).map(({ name }) => name);
  const columns = new Map<string, Column>();
  const present = new Set<string>();
  let complete = true;
  const add = (value: unknown, path: string[]) => {
    if (typeof value === "object" && value !== null && !Array.isArray(value)) {
      // Invalid values show which keys the table has, but are not found under them.
      const invalid = path.length === 0 ? invalidPartOf(value) : undefined;
      for (const [key, inner] of Object.entries(value)) {
        add(inner, inner === invalid ? [] : [...path, key]);
      }
      return;
    }
    const plain = columnName(path.join("."));
    const name = RESERVED.has(plain) || levels.includes(plain) ? `doc_${plain}` : plain;
    const type = typeof value === "number" ? "REAL" : "TEXT";
    if (name.length > LONGEST_KEY || !columns.has(name) && columns.size === MOST_KEYS) {
      complete = false;
    } else if (name !== "" && columns.get(name)?.type !== "REAL") {
      columns.set(name, keyColumn(name, path, type));
    }
  };
  const examine = async (topic: string | undefined, limit: number) => {
    for (const row of (await store.query({ table, topic, conditions: [], limit })).rows) {
      if (!row.isJson || filter && !matches(filter, row.topic)) continue;
      const parsed = JSON.parse(row.doc);
      add(parsed, []);
      const values = new RowValues(row.topic, row.doc, parsed);
      for (const { name, source } of wanted) if (values.found(source) !== null) present.add(name);
    }
  };
  // Further rows change nothing about a column of numbers.
  const isSettled = () =>
    onlyWanted && wanted.every(({ name }) => columns.get(name)?.type === "REAL");
  if (onlyWanted) await examine(oneTopic(filter), 1);
  if (!isSettled()) await examine(oneTopic(filter), SAMPLE_ROWS);
  let topics = 0;
  if (!ofEachTopic || isSettled()) return { columns, present, complete };
  for await (const topic of topicsOf(store, { table: store.tables[table].name, filter })) {
    if (++topics > SAMPLE_ROWS) return { columns, present, complete: false };
    await examine(topic, 1);
    if (isSettled()) break;
  }
  return { columns, present, complete };
}

export class KeyReader {
  readonly #columns: ReadonlyMap<string, Column>;

  /** @param numeric the names of the columns to aggregate. Their non-numeric values are skipped. */
  constructor(
    private readonly store: IngestStore,
    private readonly table: number,
    private readonly keys: readonly Column[],
    private readonly numeric: readonly string[] = [],
  ) {
    const all = [...columnsOf(store.tables[table]), ...keys];
    this.#columns = new Map(all.map((column) => [column.name, column]));
  }

  /** Returns one page of the rows that meet the query's conditions, newest first. */
  async query(query: IngestQuery): Promise<IngestAnswer> {
    const until = performance.now() + LONGEST_SEARCH_MS;
    const rows: IngestedRow[] = [];
    let characters = 0;
    for await (const page of this.#pages(query, query.limit)) {
      for (const row of page.rows) {
        const values = valuesOf(row);
        if (!query.conditions.every((each) => this.#meets(row, values, each))) continue;
        characters += row.doc.length;
        if (rows.length === query.limit || characters > MOST_CHARACTERS && rows.length > 0) {
          const { receivedAt, id } = rows.at(-1)!;
          return { rows, next: { receivedAt, id } };
        }
        rows.push(row);
      }
      if (performance.now() > until) return { rows, next: page.next };
    }
    return { rows, next: undefined };
  }

  /**
   * Unlike `IngestStore.scan`, this also accepts a key of the payloads as a column. The scan must
   * then select its time range by `_received_at`.
   */
  async *scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]> {
    const { columns, among, conditions, newestBy, filter, from, to } = scan;
    const used = [...columns, ...among.keys(), ...conditions.map(({ column }) => column)];
    if (!this.keys.some(({ name }) => used.includes(name))) return yield* this.store.scan(scan);
    if (`${newestBy}` !== "_topic") return yield* this.#everyRow(scan, used);
    for await (const topic of topicsOf(this.store, { table: scan.table, filter, from, to })) {
      for await (const { rows } of this.#pages({ topic, from, to }, 1)) {
        const chosen = this.#chosen(scan, rows);
        yield chosen;
        if (chosen.length > 0) break;
      }
    }
  }

  /** @param used the names of all columns that the scan returns or tests */
  async *#everyRow(scan: IngestScan, used: string[]): AsyncIterable<readonly ScannedRow[]> {
    const { table, filter, from, to, readAhead } = scan;
    const among = new Map(scan.among.entries().filter(([column]) => column === "_topic"));
    const hasId = used.includes("_message_id");
    const columns = ["_topic", ...hasId ? ["_message_id"] : [], DOCUMENT];
    const documents = { table, filter, among, conditions: [], from, to, columns, readAhead };
    for await (const rows of this.store.scan({ ...documents, time: "_received_at" })) {
      yield this.#chosen(
        { ...scan, filter: undefined },
        rows.map((row) => ({
          id: row[0],
          receivedAt: row[1],
          topic: row[2] as string,
          messageId: hasId ? row[3] as string | null : null,
          doc: row[row.length - 1] as string,
          isJson: true,
        })),
      );
    }
  }

  async *#pages(
    range: Pick<IngestQuery, "topic" | "from" | "to" | "before">,
    limit: number,
  ): AsyncIterable<IngestAnswer> {
    let { before } = range;
    do {
      const query = { ...range, table: this.table, conditions: [], before, limit };
      const page = await this.store.query(query);
      yield page;
      before = page.next;
      limit = Math.min(ROWS_A_PAGE, limit * 8);
    } while (before !== undefined);
  }

  #chosen(scan: IngestScan, rows: readonly IngestedRow[]): ScannedRow[] {
    const { filter, conditions, among, present, columns, exceptIds } = scan;
    const leftOut = exceptIds && new Set(exceptIds);
    const lists = [...among];
    const readers = columns.map((name) => this.#readerOf(name));
    const wanted = present === undefined ? undefined : this.#readerOf(present);
    const meetsAll = (row: IngestedRow, values: RowValues) =>
      conditions.every((each) => this.#meets(row, values, each)) &&
      lists.every(([column, all]) =>
        all.some((value) => this.#meets(row, values, { column, is: "=", value: value! }))
      );
    const takesAll = conditions.length + lists.length === 0;
    const chosen: ScannedRow[] = [];
    for (const row of rows) {
      if (filter !== undefined && !matches(filter, row.topic)) continue;
      if (leftOut?.has(row.id)) continue;
      const values = valuesOf(row);
      if (!takesAll && !meetsAll(row, values) || wanted?.(row, values) === null) continue;
      const cells = new Array<Cell>(2 + readers.length);
      cells[0] = row.id;
      cells[1] = row.receivedAt;
      for (let i = 0; i < readers.length; i++) cells[2 + i] = readers[i](row, values);
      chosen.push(cells as unknown as ScannedRow);
    }
    return chosen;
  }

  /** A JSON number stays a number, and any other JSON value becomes text. */
  #readerOf(name: string): (row: IngestedRow, values: RowValues) => Cell {
    const source = this.#columns.get(name)?.source;
    if (source === undefined) return (row) => builtIn(row, name);
    if (this.numeric.includes(name)) return (_, values) => numberOf(values.found(source));
    return (_, values) => {
      const found = values.found(source);
      if (typeof found === "number" && Math.abs(found) <= Number.MAX_SAFE_INTEGER) return found;
      const text = values.text(source)?.slice(0, LONGEST_CELL) ?? null;
      // A slice of a document would keep the text of its whole batch in memory.
      return text === null || typeof found === "string" ? text : JSON.parse(JSON.stringify(text));
    };
  }

  #meets(row: IngestedRow, values: RowValues, { column, is, value }: IngestCondition): boolean {
    const source = this.#columns.get(column)?.source;
    const cell = source === undefined
      ? builtIn(row, column)
      : typeof value === "string"
      ? values.text(source)
      : numberOf(values.found(source));
    if (cell === null) return false;
    return cell < value ? is.startsWith("<") : cell > value ? is.startsWith(">") : is.endsWith("=");
  }
}

function valuesOf({ topic, doc, isJson }: IngestedRow): RowValues {
  try {
    return new RowValues(topic, isJson ? doc : "{}");
  } catch (error) {
    // A scan does not test whether another program has stored valid JSON.
    if (!(error instanceof SyntaxError)) throw error;
    return new RowValues(topic, "{}");
  }
}

function builtIn(row: IngestedRow, name: string): Cell {
  return name === "_topic" ? row.topic : name === "_received_at" ? row.receivedAt : row.messageId;
}

function oneTopic(filter: string | undefined): string | undefined {
  return filter === undefined || /[+#]/.test(filter) ? undefined : filter;
}

/**
 * All topics are read first. This frees the database connection, so that the caller can run its own
 * queries while it iterates.
 */
async function* topicsOf(
  store: IngestStore,
  range: Pick<IngestScan, "table" | "filter" | "from" | "to">,
): AsyncIterable<string> {
  const columns = ["_topic"];
  const topics = new Set<string>();
  const scan = { ...EVERY_ROW, ...range, time: "_received_at", columns, newestBy: columns };
  for await (const rows of store.scan(scan)) for (const row of rows) topics.add(row[2] as string);
  yield* topics;
}
