/** Keeps a lock on an ingest table from blocking the one connection on which the broker writes. */
import type { Failure } from "../../database/messages.ts";
import { sqlState } from "../connection.ts";
import type { Runner, Statement } from "../statement.ts";
import type { Plan } from "../writes/plan.ts";

/** The longest time for which all writes wait for a lock on one ingest table. */
const LOCK_TIMEOUT_MS = 25;
const LOCK_NOT_AVAILABLE = "55P03";

/** Makes the later statements of a transaction fail if they have to wait for a lock. */
export const LIMIT_LOCK_WAITS: Statement = [
  `SELECT set_config('lock_timeout', '${LOCK_TIMEOUT_MS}', true)`,
];
const NO_LIMIT: Statement = ["SELECT set_config('lock_timeout', NULL, true)"];

/** Surrounds `statements` with two more, so that they fail if they have to wait for a lock. */
export function withoutWaiting(statements: readonly Statement[]): Statement[] {
  return statements.length === 0 ? [] : [LIMIT_LOCK_WAITS, ...statements, NO_LIMIT];
}

/** Returns a runner whose statements fail if they have to wait for a lock. */
export function impatient(runner: Runner): Runner {
  return { run: async (statements) => (await runner.run(withoutWaiting(statements))).slice(1, -1) };
}

/** Returns the same write with statements that fail if they have to wait for a lock. */
export function impatientPlan(plan: Plan): Plan {
  const { statements, value } = plan;
  return {
    ...plan,
    statements: withoutWaiting(statements),
    value: value && ((results) => value(results.slice(1, -1))),
  };
}

/** Returns true if a statement has failed because it waited too long for a lock. */
export function isLockTimeout(error: unknown): boolean {
  return sqlState(error) === LOCK_NOT_AVAILABLE;
}

/** Thrown if a batch of publishes was not stored because an ingest table is locked. */
export class TableLocked extends Error {
  /** @param table the table's index in the list of ingest tables */
  constructor(readonly table: number) {
    super("an ingest table is locked");
  }
}

/** Returns the failure of a write to a locked ingest table. */
export function lockFailure(place: string, table?: string): Failure {
  const subject = table === undefined ? "an ingest table" : `table ${table}`;
  return {
    kind: "failed",
    text: `storage ${place}: another session has locked ${subject}; ` +
      "look for a lock in pg_locks, and build indexes with CREATE INDEX CONCURRENTLY",
    locked: true,
  };
}
