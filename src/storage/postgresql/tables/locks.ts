/**
 * Limits how long a write waits for a locked table of published messages. The broker has only one
 * write connection, so a long wait would block all writes.
 */
import type { Failure } from "../../database/requests/messages.ts";
import { sqlState } from "../client/connection.ts";
import type { Runner, Statement } from "../client/statement.ts";
import type { Plan } from "../writes/plan.ts";

/** All other writes are blocked while one waits for a lock. */
const LOCK_TIMEOUT_MS = 25;
const LOCK_NOT_AVAILABLE = "55P03";

/** Makes the later statements of a transaction fail if they have to wait for a lock. */
export const LIMIT_LOCK_WAITS: Statement = [
  `SELECT set_config('lock_timeout', '${LOCK_TIMEOUT_MS}', true)`,
];
const NO_LIMIT: Statement = ["SELECT set_config('lock_timeout', NULL, true)"];

export function withoutWaiting(statements: readonly Statement[]): Statement[] {
  return statements.length === 0 ? [] : [LIMIT_LOCK_WAITS, ...statements, NO_LIMIT];
}

export function impatient(runner: Runner): Runner {
  return { run: async (statements) => (await runner.run(withoutWaiting(statements))).slice(1, -1) };
}

export function impatientPlan(plan: Plan): Plan {
  const { statements, value } = plan;
  return {
    ...plan,
    statements: withoutWaiting(statements),
    value: value && ((results) => value(results.slice(1, -1))),
  };
}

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

export function lockFailure(place: string, table?: string): Failure {
  const subject = table === undefined ? "an ingest table" : `table ${table}`;
  return {
    kind: "failed",
    text: `storage ${place}: another session has locked ${subject}; ` +
      "look for a lock in pg_locks, and build indexes with CREATE INDEX CONCURRENTLY",
    locked: true,
  };
}
