/** Statements as data, so that many travel in one round trip and can be sent again. */

export type Scalar = string | number | bigint | boolean | null | undefined | Uint8Array;
export type Value = Scalar | readonly Scalar[];
export type Statement = readonly [text: string, ...values: Value[]];

/** Columns in the order of the SELECT. A `bigint` is a Number where that is exact, and else a BigInt. */
// deno-lint-ignore no-explicit-any
export type ResultRow = any[];

export interface Rows extends Array<ResultRow> {
  /** Rows that the statement changed. */
  readonly count: number;
}

/** What runs statements: all those of one call in one round trip. */
export interface Runner {
  run(statements: readonly Statement[]): Promise<Rows[]>;
}

export async function rowsOf(runner: Runner, ...statement: Statement): Promise<Rows> {
  return (await runner.run([statement]))[0];
}

/** The rows of a SELECT through a cursor, in the caller's transaction. */
export async function* piecesOf(
  runner: Runner,
  size: number,
  ...[select, ...values]: Statement
): AsyncGenerator<ResultRow[]> {
  await rowsOf(runner, `DECLARE pieces NO SCROLL CURSOR FOR ${select}`, ...values);
  for (let count = size; count === size;) {
    const rows = await rowsOf(runner, `FETCH ${size} FROM pieces`);
    count = rows.length;
    yield rows;
  }
  await rowsOf(runner, "CLOSE pieces");
}

/** The SQLSTATEs of the broker's own refusals. */
export const Raised = { Fenced: "SG001", Full: "SG002", Refused: "SG003" } as const;

/** Ends the transaction with `sentence` unless `condition` holds. */
export function demand(
  code: string,
  sentence: string,
  condition: string,
  ...values: Value[]
): Statement {
  const raise = `saguin_raise('${code}', $${values.length + 1})`;
  return [`SELECT CASE WHEN ${condition} THEN 0 ELSE ${raise} END`, ...values, sentence];
}

/** One array for each field of the items, as `unnest` takes them. */
export function columnsOf<T>(items: readonly T[], ...fields: (keyof T)[]): Scalar[][] {
  return fields.map((field) => items.map((item) => item[field] as Scalar));
}

export function transposed(rows: readonly (readonly Scalar[])[], width: number): Scalar[][] {
  return Array.from({ length: width }, (_, column) => rows.map((row) => row[column]));
}

/** `unnest` of parameters from `$first` on. */
export function unnest(first: number, types: readonly string[]): string {
  // The library would take a parameter of a JSON type for a value to encode.
  const casts = types.map((type) => type === "json" ? "text[]::json" : type);
  return `unnest(${casts.map((type, i) => `$${first + i}::${type}[]`).join(", ")})`;
}

/**
 * A condition for the rows of `table` that `test` finds, one for each element of the arrays, which it calls
 * `one` and `two`. With `= ANY` on the second column of a key, a plan that was made for an empty table
 * reads the whole channel.
 */
export function keyed(table: string, test: string, ...arrays: string[]): string {
  const names = ["one", "two"].slice(0, arrays.length);
  return `ctid = ANY(ARRAY(SELECT (SELECT ctid FROM ${table} WHERE ${test}) FROM unnest(${arrays}) AS keys (${names})))`;
}

const ESCAPED = /["\\]/;

/** A parameter as the server reads it. Its type is left to the statement. */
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
