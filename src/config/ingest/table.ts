/** Describes an ingest table, and derives its columns and indexes for both databases. */
import { columnIndex, columnName } from "./names.ts";
import { type SingleValueColumns, singleValueColumns } from "./single_values.ts";

export const COLUMN_TYPES = ["TEXT", "REAL", "INTEGER", "TIMESTAMP"] as const;

/** A TIMESTAMP is stored as whole milliseconds since 1970. */
export type ColumnType = typeof COLUMN_TYPES[number];

export type DocumentPath = readonly (string | number)[];

export const TIME_UNITS = ["s", "ms", "us", "ns", "ticks"] as const;
export type TimeUnit = typeof TIME_UNITS[number];

export interface TimeOptions {
  /** The time zone to assume for a timestamp that has no UTC offset. */
  readonly timeZone?: string;
  readonly format?: string;
  readonly unit?: TimeUnit;
}

export type ColumnSource =
  | {
    readonly path: DocumentPath;
    /** Where a key of a query is looked for if `path` has no value. */
    readonly otherPath?: DocumentPath;
    readonly decimalComma: boolean;
  } & TimeOptions
  /** A level of the topic. The first is 1. */
  | { readonly level: number };

export interface IngestTable {
  readonly name: string;
  /** By configured name, which by default is also the path into the payload, such as `pos.lat`. */
  readonly columns: ReadonlyMap<string, ColumnType>;
  readonly sources?: ReadonlyMap<string, ColumnSource>;
  readonly index: readonly (string | readonly string[])[];
  /** A row is skipped if a stored row has the same values in all of these. NULL is never equal. */
  readonly unique?: readonly string[];
  readonly rollups?: readonly Rollup[];
}

export interface Rollup {
  readonly name: string;
  readonly every: string;
  readonly timeZone: string;
  /** The column of the source table that decides a row's time bucket. */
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

/** The built-in columns that may be used in an index, a rollup or a query. */
const FIXED_TYPES: ReadonlyMap<string, ColumnType> = new Map([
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

export function singleValuesOf(table: IngestTable): SingleValueColumns | undefined {
  return singleValueColumns(
    columnsOf(table).map(({ source, ...rest }) => ({ ...rest, ...source })),
  );
}

export function typesOf(table: IngestTable): ReadonlyMap<string, ColumnType> {
  const configured = columnsOf(table).map(({ name, type }) => [name, type] as const);
  return new Map([...configured, ...FIXED_TYPES]);
}

export function timeColumnOf(table: IngestTable): string {
  return columnsOf(table).find(({ type }) => type === "TIMESTAMP")?.name ?? "_received_at";
}

/** `unique` gets an index too, unless a configured index already starts with its columns. */
export function indexesOf({ name, index, unique }: IngestTable): TableIndex[] {
  const lists: (readonly string[])[] = index.map((keys) => [keys].flat().map(columnName));
  if (unique !== undefined && !lists.some((list) => beginsWith(list, unique))) lists.push(unique);
  // An index on [a] is skipped if there is one on [a, b]. The shorter index adds nothing, and
  // SQLite would prefer it and then have to read the documents.
  const isNeeded = (list: readonly string[]) =>
    !lists.some((other) => `${other}`.startsWith(`${list},`));
  return lists.filter(isNeeded).map((columns) => ({
    name: columnIndex(name, columns.join("__")),
    columns,
  }));
}

/** Returns true if the index starts with these columns, in any order. */
export function beginsWith(index: readonly string[], columns: readonly string[]): boolean {
  return columns.every((column) => index.slice(0, columns.length).includes(column));
}

export function tablesByName<T extends Pick<IngestTable, "name">>(
  tables: readonly T[] = [],
): Map<string, T> {
  return new Map(tables.map((table) => [table.name, table]));
}

/** Returns a table that keeps all its rows and figures. */
export function withoutRetention(table: IngestTable) {
  const rollups = table.rollups?.map((rollup) => ({ ...rollup, retentionPeriodMs: undefined }));
  const noYield = { yieldAfterMs: undefined, yieldAboveBytes: undefined };
  return { ...table, retentionPeriodMs: undefined, ...noYield, rollups };
}
