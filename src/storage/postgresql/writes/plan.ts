import type { Rows, Statement } from "../statement.ts";

/** A write as statements that need no answer in between, so that a group of writes is one batch. */
export interface Plan {
  readonly statements: readonly Statement[];
  /** What the write answers, from the results of its statements. */
  value?(results: Rows[]): unknown;
  /** The stores whose counters it changes. */
  readonly stores?: readonly number[];
}

export function plan(...statements: Statement[]): Plan {
  return { statements };
}

/** A write that answers how many rows it changed. */
export function counting(...statement: Statement): Plan {
  return { statements: [statement], value: ([{ count }]) => count };
}

/** The statement, unless there is nothing for it to do. */
export function forAny(items: readonly unknown[], ...statement: Statement): Statement[] {
  return items.length === 0 ? [] : [statement];
}
