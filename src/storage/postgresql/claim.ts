/** Takes ownership of a schema, so that only one broker writes to it. */
import { setTimeout as sleep } from "node:timers/promises";
import { holdersOf, Lock, THIS_SCHEMA } from "./schema.ts";
import { rowsOf, type Runner } from "./statement.ts";

export const LOOK_EVERY_MS = 100;

/**
 * The lease time that a data migration uses while it owns the schema. A broker renews its lease
 * with heartbeats, but a migration sends none, so its lease must never expire. The migration's lock
 * is released when its connection closes.
 */
export const ENDLESS_LEASE_MS = 2 ** 31 - 1;

export const TRY_LOCK = `pg_try_advisory_lock(${Lock.Owner}, ${THIS_SCHEMA}::int)`;

export interface LockWaitOptions {
  readonly signal?: AbortSignal;
  /**
   * True if the PostgreSQL server was unreachable just before. The active broker lost its lock in
   * that outage, so this broker waits one lease period to let the active broker take the lock
   * again.
   */
  readonly afterOutage?: boolean;
  /**
   * Called each time that the broker which holds the schema's lock is seen to be alive. Throw to
   * stop waiting for the lock.
   */
  alive(holder: string): void;
}

/**
 * Options for taking the schema's lock that throw an error, instead of waiting, if another running
 * broker holds the lock.
 */
export const AT_ONCE: LockWaitOptions = {
  alive(holder) {
    throw new Error(
      `is held by another broker (${holder}); stop that one, or write broker.standby: true to wait for it`,
    );
  },
};

/**
 * Waits for and takes the advisory lock that allows one broker to write to the schema. If the
 * lock's holder has sent no heartbeat for one lease period, the holder's connection is terminated.
 * The period is measured in this process, so the clocks of two machines are never compared.
 */
export async function takeLock(
  session: Runner,
  { signal, afterOutage, alive }: LockWaitOptions,
): Promise<void> {
  let seen: { beat: number; session: number | null; at: number } | undefined;
  for (let holdBack = afterOutage;; await sleep(LOOK_EVERY_MS, undefined, { signal })) {
    const [[beat, leaseMs, holder, pid]] = await rowsOf(
      session,
      `SELECT beat, lease_ms, holder, (SELECT min(pid) ${holdersOf(Lock.Owner)}) FROM saguin_lease`,
    );
    const migration = leaseMs === ENDLESS_LEASE_MS;
    if (pid !== null && (migration || seen !== undefined && beat !== seen.beat)) alive(holder);
    if (seen === undefined || beat !== seen.beat || pid !== seen.session) {
      seen = { beat, session: pid, at: performance.now() };
    }
    const lapsed = performance.now() - seen.at > Math.max(leaseMs, 1_000);
    holdBack &&= pid === null && !lapsed && !migration;
    if (pid === null) {
      if (!holdBack && (await rowsOf(session, `SELECT ${TRY_LOCK}`))[0][0]) return;
    } else if (lapsed) {
      // Terminates the owner's session. This is an UPDATE so that it fails if the database accepts
      // no writes. In that case the owner could not have sent a heartbeat.
      await rowsOf(
        session,
        `UPDATE saguin_lease SET beat = beat WHERE beat = $1
        RETURNING (SELECT pg_terminate_backend(pid) ${holdersOf(Lock.Owner)} AND pid = $2)`,
        beat,
        pid,
      );
    }
  }
}

/**
 * Stores and returns a new owner number, a fencing token that every write transaction checks. After
 * this, a broker with an earlier number can no longer write. The number is at least the server's
 * time in milliseconds, so it is not reused after a backup is restored.
 */
export async function takeNumber(
  session: Runner,
  holder: string,
  leaseMs: number,
): Promise<number> {
  const [, [[owner]]] = await session.run([
    // A writer that hung inside a transaction still locks the owner row, so terminate it first.
    [`SELECT pg_terminate_backend(pid) ${holdersOf(Lock.Writer)}`],
    [`UPDATE saguin_owner SET mark = 0,
      owner = greatest(owner + 1, (extract(epoch FROM now()) * 1000)::bigint) RETURNING owner`],
    [
      `UPDATE saguin_lease SET owner = (SELECT owner FROM saguin_owner), beat = beat + 1,
      lease_ms = $1, holder = $2`,
      leaseMs,
      holder,
    ],
  ]);
  return owner;
}
