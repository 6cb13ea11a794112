import type { DatabaseSync, SQLInputValue } from "node:sqlite";
import { errorText } from "../../../platform/log/log.ts";
import { isDamaged, sqliteCode } from "../../sqlite/errors/result_codes.ts";
import { iterate } from "../../sqlite/workers/connection/statements.ts";

/** Like `iterate`, but a damaged page only ends the rows, because `integrity_check` has reported it. */
export function* checkedRows<Row = Record<string, unknown>>(
  ...query: Parameters<typeof iterate>
): Generator<Row, void> {
  try {
    yield* iterate<Row>(...query);
  } catch (error) {
    if (!isDamaged(error)) throw error;
  }
}

/**
 * Calls `visit` with each row of `select`, in the query's order. Integers are BigInts, and a text
 * ends at its first NUL, as in every read of the broker. `visit` may run other statements, but must
 * not call this function.
 *
 * SQLite passes the rows to a function, which costs a third of what the runtime's iterator does.
 *
 * @return why SQLite could not finish, for example for lack of room to sort. A damaged page only
 *   ends the rows, because `integrity_check` has reported it.
 */
export function eachRow<Row extends readonly unknown[]>(
  database: DatabaseSync,
  select: string,
  values: readonly SQLInputValue[],
  visit: (row: Row) => void,
): string | undefined {
  let failure: { error: unknown } | undefined;
  database.function("saguin_stops_at", { varargs: true, useBigIntArguments: true }, (...row) => {
    try {
      for (let i = 0; i < row.length; i++) {
        const cell = row[i];
        if (typeof cell === "string" && cell.includes("\0")) row[i] = cell.split("\0", 1)[0];
      }
      visit(row as unknown as Row);
      return 0;
    } catch (error) {
      failure = { error };
      return 1;
    }
  });
  const columns = database.prepare(select).columns().map((_, i) => `c${i}`);
  // The LIMIT keeps SQLite from calling the function before it has sorted the rows.
  const statement = database.prepare(
    `WITH saguin_rows(${columns}) AS (${select} LIMIT -1) ` +
      `SELECT 1 FROM saguin_rows WHERE saguin_stops_at(${columns})`,
  );
  try {
    statement.get(...values);
  } catch (error) {
    if (sqliteCode(error) === undefined) throw error;
    if (!isDamaged(error)) return errorText(error);
  }
  if (failure !== undefined) throw failure.error;
}
