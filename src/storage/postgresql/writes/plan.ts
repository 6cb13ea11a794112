import type { Rows, Statement } from "../statement.ts";

/**
 * The SQL statements of one write. They need no round trip between them, so several writes can be
 * sent as one batch.
 */
export interface Plan {
  readonly statements: readonly Statement[];
  /** Computes the write's return value from the results of its statements. */
  value?(results: Rows[]): unknown;
  /** The indexes of the stores whose counters the write changes. */
  readonly stores?: readonly number[];
}

export function plan(...statements: Statement[]): Plan {
  return { statements };
}

/** Returns a plan whose result is the number of rows that the statement changed. */
export function counting(...statement: Statement): Plan {
  return { statements: [statement], value: ([{ count }]) => count };
}

/** Returns a list with the statement, or an empty list if there are no items. */
export function forAny(items: readonly unknown[], ...statement: Statement): Statement[] {
  return items.length === 0 ? [] : [statement];
}
