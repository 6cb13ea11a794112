/** Recognises a table for topics that each carry one value. The page uses this file too. */

/** A bare value is stored under `payload`, and `{"value": …}` has it under `value`. */
export type ValueKey = "payload" | "value";

export interface SingleValueColumns {
  readonly key: ValueKey;
  /** The name of the REAL column. It holds `true` and `false` as 1 and 0. */
  readonly number: string;
  /** The name of the TEXT column. It holds every value as it was written, also a number. */
  readonly text: string;
}

interface ColumnWithPath {
  readonly name: string;
  readonly type: string;
  /** A column for a level of the topic has none. */
  readonly path?: readonly (string | number)[];
}

/** Returns undefined unless the payload fills just one REAL and one TEXT column, from one value. */
export function singleValueColumns(
  columns: readonly ColumnWithPath[],
): SingleValueColumns | undefined {
  const read = columns.filter(({ path }) => path !== undefined);
  const number = read.find(({ type }) => type === "REAL");
  const text = read.find(({ type }) => type === "TEXT");
  if (read.length !== 2 || number === undefined || text === undefined) return undefined;
  const [key] = number.path!;
  const isShared = read.every(({ path }) => path!.length === 1 && path![0] === key);
  return isShared && (key === "payload" || key === "value")
    ? { key, number: number.name, text: text.name }
    : undefined;
}
