import type { Rows, Statement } from "../statement.ts";

/**
 * The SQL statements of one storage write. No statement needs the result of another, so the
 * statements of several writes can be sent in one round trip.
 */
export interface Plan {
  readonly statements: readonly Statement[];
  /** Computes the write's return value from the results of its statements. */
  value?(results: Rows[]): unknown;
  /** True if the write can simply run again after the server's response was lost. */
  readonly repeatable?: boolean;
  /**
   * The channels whose offsets or size this write changes. Each is given by its position in the
   * list of channels.
   */
  readonly stores?: readonly number[];
}

export function plan(...statements: Statement[]): Plan {
  return { statements };
}

/**
 * Wraps one SQL statement as a write whose result is the number of rows that the statement changed.
 */
export function counting(...statement: Statement): Plan {
  return { statements: [statement], value: ([{ count }]) => count };
}

/**
 * Returns `[statement]`, or an empty list if `items` is empty. This skips a statement that would
 * have nothing to do.
 */
export function forAny(items: readonly unknown[], ...statement: Statement): Statement[] {
  return items.length === 0 ? [] : [statement];
}
