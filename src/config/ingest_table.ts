/** An ingest table as the configuration describes it, and what follows from that for any database. */
import { columnIndex, columnName } from "./ingest_names.ts";

export const COLUMN_TYPES = ["TEXT", "REAL", "INTEGER", "TIMESTAMP"] as const;

/** A TIMESTAMP is stored as whole milliseconds since 1970. */
export type ColumnType = typeof COLUMN_TYPES[number];

/** The keys and array indexes that lead to a value of a document. */
export type DocumentPath = readonly (string | number)[];

export type ColumnSource =
  | { readonly path: DocumentPath; readonly decimalComma: boolean }
  /** A level of the topic, counted from 1. */
  | { readonly level: number };

/** Names were checked. */
export interface IngestTable {
  readonly name: string;
  /** Types by key. A key without a source is its own path, with dots for nesting. */
  readonly columns: ReadonlyMap<string, ColumnType>;
  readonly sources?: ReadonlyMap<string, ColumnSource>;
  /** The key, or the keys, of each index. */
  readonly index: readonly (string | readonly string[])[];
  /** A row is left out where a stored one equals it in these columns. NULL equals nothing. */
  readonly unique?: readonly string[];
  readonly rollups?: readonly Rollup[];
}

/** A table of figures, with one row for each bucket of time and each group. */
export interface Rollup {
  readonly name: string;
  readonly every: string;
  readonly timeZone: string;
  /** These three name columns of the ingest table. */
  readonly time: string;
  readonly by: readonly string[];
  readonly values: readonly string[];
  readonly retentionPeriodMs: number | undefined;
}

export interface Column {
  readonly name: string;
  readonly type: ColumnType;
  readonly source: ColumnSource;
}

export interface TableIndex {
  readonly name: string;
  readonly columns: readonly string[];
}

/** The fixed columns that an index, a rollup or a question may name. */
export const FIXED_TYPES: ReadonlyMap<string, ColumnType> = new Map([
  ["_topic", "TEXT"],
  ["_received_at", "TIMESTAMP"],
  ["_message_id", "TEXT"],
]);

export function columnsOf({ columns, sources }: IngestTable): Column[] {
  return [...columns].map(([key, type]) => ({
    name: columnName(key),
    type,
    source: sources?.get(key) ?? { path: key.split("."), decimalComma: false },
  }));
}

/** By column name, the fixed columns last. */
export function typesOf(table: IngestTable): ReadonlyMap<string, ColumnType> {
  const configured = columnsOf(table).map(({ name, type }) => [name, type] as const);
  return new Map([...configured, ...FIXED_TYPES]);
}

/** The column that says when a row's reading was taken, unless another one is named. */
export function timeColumnOf(table: IngestTable): string {
  return columnsOf(table).find(({ type }) => type === "TIMESTAMP")?.name ?? "_received_at";
}

/** The configured indexes, and one for `unique` where none of them serves it. */
export function indexesOf({ name, index, unique }: IngestTable): TableIndex[] {
  const lists: (readonly string[])[] = index.map((keys) => [keys].flat().map(columnName));
  if (unique !== undefined && !lists.some((list) => beginsWith(list, unique))) lists.push(unique);
  // An index that a longer one begins with adds nothing, and SQLite would prefer it and read the documents.
  const isNeeded = (list: readonly string[]) =>
    !lists.some((other) => `${other}`.startsWith(`${list},`));
  return lists.filter(isNeeded).map((columns) => ({
    name: columnIndex(name, columns.join("__")),
    columns,
  }));
}

/** Whether an index begins with these columns, in any order. */
export function beginsWith(index: readonly string[], columns: readonly string[]): boolean {
  return columns.every((column) => index.slice(0, columns.length).includes(column));
}
