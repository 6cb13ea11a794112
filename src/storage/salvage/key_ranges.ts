/** Reads a damaged table or index by ranges of its key. Behind each damage it tries further keys. */
import type { DatabaseSync, SQLOutputValue } from "node:sqlite";
import { sqliteCode } from "../lock.ts";
import { cached } from "../sqlite/workers/statements.ts";

export type Cells = SQLOutputValue[];

/** All three are SQL. A row has the cells of `key`, and then those of `rest`. */
export interface KeyedRows {
  readonly from: string;
  readonly key: readonly string[];
  readonly rest: readonly string[];
}

/** SQLite's codes for a table that it could not define, a damaged page, and a wild length. */
const UNREADABLE = [1, 11, 18];

/** So many keys are tried one by one. The steps then grow, so a lost range costs its logarithm. */
export const SINGLE_STEPS = 256;
const VARIED_CHARACTERS = 64;

export function isUnreadable(error: unknown): boolean {
  return UNREADABLE.includes(sqliteCode(error)!);
}

export function unlessUnreadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isUnreadable(error)) throw error;
  }
}

/**
 * @param take may get a row twice. It returns true if the row is sound and new, and only such a key
 *   is trusted to go on from.
 * @return true if one pass gave all rows, and all were taken
 */
export function readAround(
  database: DatabaseSync,
  { from, key, rest }: KeyedRows,
  take: (row: Cells) => boolean,
): boolean {
  let whole = true;
  let taken: Cells | undefined;
  let failure: unknown;
  // Unlike a result, a function's argument keeps the text after a NUL.
  database.function("saguin_take", { varargs: true, useBigIntArguments: true }, (...row) => {
    try {
      if (take(row)) taken = row;
      else whole = false;
      return 0;
    } catch (error) {
      failure = error;
      return 1;
    }
  });
  const select = `SELECT 1 FROM ${from} WHERE saguin_take(${[...key, ...rest]})`;
  if (!unlessUnreadable(() => database.prepare(select))) return false;

  function scan(up: boolean, above: Cells, below: Cells): { ended: boolean; last?: Cells } {
    const bound = (cells: Cells, sign: string) =>
      cells.length ? `AND (${key.slice(0, cells.length)}) ${sign} (${cells.map(() => "?")})` : "";
    const order = key.map((column) => up ? column : `${column} DESC`);
    const sql = `${select} ${bound(above, ">")} ${bound(below, "<=")} ORDER BY ${order}`;
    const before = taken;
    const ended = unlessUnreadable(() => !cached(database, sql).get(...above, ...below)) ?? false;
    if (failure !== undefined) throw failure;
    whole &&= ended;
    return { ended, last: taken === before ? undefined : taken!.slice(0, key.length) };
  }

  /** Reads backwards what the steps forwards have jumped over. */
  function goBack(start: Cells, floor: Cells): void {
    for (let tries = keysBeyond(start, -1), at = start; at; at = tries.next().value) {
      const { ended, last } = scan(false, floor, at);
      if (ended) return;
      if (last) tries = keysBeyond(last, -1);
    }
  }

  let reached: Cells = [];
  for (let tries = keysBeyond([0n], 1), at = reached; at; at = tries.next().value) {
    const { ended, last } = scan(true, at, []);
    if (at.length > 0 && (ended || last)) goBack(at, reached);
    if (ended) return whole;
    if (last === undefined) continue;
    reached = last;
    tries = keysBeyond(last, 1);
  }
  goBack([], reached);
  return false;
}

/** Yields keys and beginnings of keys that lie ever further from `key`. */
function* keysBeyond(key: Cells, direction: 1 | -1): Generator<Cells> {
  for (let column = key.length - 1; column >= 0; column--) {
    const [before, cell] = [key.slice(0, column), key[column]];
    if (typeof cell === "bigint") {
      for (let far = 1;; far += far > 2 ** 32 ? far : Math.ceil(far / SINGLE_STEPS)) {
        const number = cell + BigInt(direction * far);
        if (number !== BigInt.asIntN(64, number)) break;
        yield [...before, number];
      }
    } else if (typeof cell === "string") {
      for (let i = Math.min(cell.length, VARIED_CHARACTERS) - 1; i >= 0; i--) {
        const next = cell.charCodeAt(i) + direction;
        for (let code = next; code >= 0x20 && code <= 0x7f; code += direction) {
          yield [...before, cell.slice(0, i) + String.fromCharCode(code)];
        }
      }
    }
  }
}
