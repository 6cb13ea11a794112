/** Becoming the owner of a schema. */
import { setTimeout as sleep } from "node:timers/promises";
import { holdersOf, Lock, THIS_SCHEMA } from "./schema.ts";
import { rowsOf, type Runner } from "./statement.ts";

export const LOOK_EVERY_MS = 100;

/** A migration gives no sign of life. Its lease outlasts it, and its lock ends with its connection. */
export const ENDLESS_LEASE_MS = 2 ** 31 - 1;

export const TRY_LOCK = `pg_try_advisory_lock(${Lock.Owner}, ${THIS_SCHEMA}::int)`;

export interface LockWaitOptions {
  readonly signal?: AbortSignal;
  /** The server was away. The owner has lost its lock through no fault, and may come back for it. */
  readonly afterOutage?: boolean;
  /** Called at every sign of life of the owner; what it throws ends the wait. */
  alive(holder: string): void;
}

/** For those who do not wait for an owner that lives. */
export const AT_ONCE: LockWaitOptions = {
  alive(holder) {
    throw new Error(
      `is held by another broker (${holder}); stop that one, or write broker.standby: true to wait for it`,
    );
  },
};

/**
 * Takes the owner's lock when it is free, or when its holder has given no sign of life for a lease. The
 * lease is timed here, so no two clocks are ever compared.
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
      // As an UPDATE it fails where nobody can write, and the owner is then not to blame.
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
 * Takes the next owner number, after which no earlier owner can write. It is at least the server's time in
 * milliseconds, so that a restored backup gives out no number twice.
 */
export async function takeNumber(
  session: Runner,
  holder: string,
  leaseMs: number,
): Promise<number> {
  const [, [[owner]]] = await session.run([
    // A writer that stopped within a transaction holds the row.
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
