import type { Rows, Statement } from "../client/statement.ts";

/**
 * The SQL statements of one storage write. No statement needs the result of another, so the
 * statements of several writes can be sent in one round trip.
 */
export interface Plan {
  readonly statements: readonly Statement[];
  value?(results: Rows[]): unknown;
  /** True if the write can simply run again after the server's response was lost. */
  readonly repeatable?: boolean;
  /**
   * The channels whose offsets or size this write changes. Each is given by its position in the
   * list of channels.
   */
  readonly stores?: readonly number[];
  /** The condition with which a deletion chooses its messages, and its values from `$2` on. */
  readonly chosen?: Statement;
}

export function plan(...statements: Statement[]): Plan {
  return { statements };
}

export function counting(...statement: Statement): Plan {
  return { statements: [statement], value: ([{ count }]) => count };
}

export function forAny(items: readonly unknown[], ...statement: Statement): Statement[] {
  return items.length === 0 ? [] : [statement];
}
