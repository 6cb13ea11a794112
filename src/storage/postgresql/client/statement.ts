/** Statements and their parameters are plain data, so that they can be batched and retried. */
export type Scalar = string | number | bigint | boolean | null | undefined | Uint8Array;
export type Value = Scalar | readonly Scalar[];
export type Statement = readonly [text: string, ...values: Value[]];

/**
 * A row's columns in the order of the SELECT. An SQL `bigint` is a Number if that is exact, and
 * otherwise a BigInt.
 */
// deno-lint-ignore no-explicit-any
export type ResultRow = any[];

export interface Rows extends Array<ResultRow> {
  /** The number of rows that the statement changed. */
  readonly count: number;
}

/** Executes SQL statements. All statements of one call are sent in one round trip. */
export interface Runner {
  run(statements: readonly Statement[]): Promise<Rows[]>;
}

export async function rowsOf(runner: Runner, ...statement: Statement): Promise<Rows> {
  return (await runner.run([statement]))[0];
}

/**
 * Yields the rows of a SELECT in batches of `size`. It uses a SQL cursor, so the caller must have a
 * transaction open.
 */
export async function* piecesOf(
  runner: Runner,
  size: number,
  ...select: Statement
): AsyncGenerator<ResultRow[]> {
  yield* fetched(runner, size, [cursorFor(select)]);
  await rowsOf(runner, "CLOSE pieces");
}

/** Like `piecesOf`, but begins a transaction of its own, which the caller must roll back. */
export function piecesAlone(
  runner: Runner,
  size: number,
  select: Statement,
): AsyncGenerator<ResultRow[]> {
  return fetched(runner, size, [["BEGIN READ ONLY"], cursorFor(select)]);
}

function cursorFor([select, ...values]: Statement): Statement {
  return [`DECLARE pieces NO SCROLL CURSOR FOR ${select}`, ...values];
}

/** @param opening statements that share the round trip of the first batch */
async function* fetched(
  runner: Runner,
  size: number,
  opening: Statement[],
): AsyncGenerator<ResultRow[]> {
  for (let count = size; count === size; opening = []) {
    const rows = (await runner.run([...opening, [`FETCH ${size} FROM pieces`]])).at(-1)!;
    count = rows.length;
    yield rows;
  }
}

/** The SQLSTATEs of the errors that the broker's own statements raise. */
export const Raised = { Fenced: "SG001", Full: "SG002", Refused: "SG003" } as const;

export function demand(
  code: string,
  sentence: string,
  condition: string,
  ...values: Value[]
): Statement {
  const raise = `saguin_raise('${code}', $${values.length + 1})`;
  return [`SELECT CASE WHEN ${condition} THEN 0 ELSE ${raise} END`, ...values, sentence];
}

export function columnsOf<T>(items: readonly T[], ...fields: (keyof T)[]): Scalar[][] {
  return fields.map((field) => items.map((item) => item[field] as Scalar));
}

export function transposed(rows: readonly (readonly Scalar[])[], width: number): Scalar[][] {
  return Array.from({ length: width }, (_, column) => rows.map((row) => row[column]));
}

export function unnest(first: number, types: readonly string[]): string {
  // JSON is sent as text, because the library would encode a parameter of a JSON type again.
  const casts = types.map((type) => type === "json" ? "text[]::json" : type);
  return `unnest(${casts.map((type, i) => `$${first + i}::${type}[]`).join(", ")})`;
}

/**
 * Returns an SQL condition that selects the rows of `table` whose keys are in a list. It forces one
 * index lookup per key. With a plain `= ANY`, PostgreSQL could scan all rows of a channel, if it
 * planned the query while the table was empty.
 * @param test the SQL condition that matches one key. A key has up to two columns, whose values are
 *   named `one` and `two`.
 * @param arrays the list of keys, as one SQL array per key column
 */
export function keyed(table: string, test: string, ...arrays: string[]): string {
  const names = ["one", "two"].slice(0, arrays.length);
  return `ctid = ANY(ARRAY(SELECT (SELECT ctid FROM ${table} WHERE ${test}) FROM unnest(${arrays}) AS keys (${names})))`;
}

const ESCAPED = /["\\]/;

/** Encodes a parameter in PostgreSQL's text format. */
export function parameterText(value: Value): string | null {
  if (value === null || value === undefined) return null;
  if (typeof value !== "object") return String(value);
  if (value instanceof Uint8Array) return "\\x" + hex(value);
  return `{${value.map(elementText).join(",")}}`;
}

function elementText(value: Scalar): string {
  if (value === null || value === undefined) return "NULL";
  if (typeof value === "object") return `"\\\\x${hex(value)}"`;
  if (typeof value !== "string") return String(value);
  return `"${ESCAPED.test(value) ? value.replace(/["\\]/g, "\\$&") : value}"`;
}

function hex(bytes: Uint8Array): string {
  return (bytes as Uint8Array & { toHex(): string }).toHex();
}
