/** Takes ownership of a schema, so that only one broker writes to it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../platform/log.ts";
import {
  holdersOf,
  Lock,
  SCHEMA_VERSION,
  stepsAfter,
  storedVersion,
  THIS_SCHEMA,
} from "./schema.ts";
import { READS_VERSION } from "./schema_steps.ts";
import { rowsOf, type Runner } from "./statement.ts";

export const LOOK_EVERY_MS = 100;

/**
 * A lease time that never expires, used while a data migration owns the schema. A migration sends
 * no heartbeats, so it could not renew a normal lease. Its lock is released when its connection
 * closes.
 */
export const ENDLESS_LEASE_MS = 2 ** 31 - 1;

export const TRY_LOCK = `pg_try_advisory_lock(${Lock.Owner}, ${THIS_SCHEMA}::int)`;

export interface LockWaitOptions {
  readonly signal?: AbortSignal;
  /**
   * True if the PostgreSQL server has just come back from an outage. This broker then waits one
   * lease period before it tries to lock the schema. The wait lets the broker that held the lock
   * before the outage take it back first.
   */
  readonly afterOutage?: boolean;
  /**
   * Called while this broker waits for the schema's lock, whenever the lock's holder is seen to be
   * alive. The callback can throw to stop the wait.
   */
  alive(holder: string): void;
}

/**
 * Lock options for a caller that does not want to wait. Taking the schema's lock throws an error if
 * another running broker holds it.
 */
export const AT_ONCE: LockWaitOptions = {
  alive(holder) {
    throw new Error(
      `is held by another broker (${holder}); stop that one, or write broker.standby: true to wait for it`,
    );
  },
};

/**
 * Takes the advisory lock that lets only one broker write to the schema, and waits for it if
 * necessary.
 *
 * A holder that sends no heartbeat for one lease period is disconnected. This process measures that
 * period itself, so the clocks of the machines need not agree.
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
 * Stores and returns a new fencing token, a number that identifies the schema's current owner.
 * Every write transaction checks the token, so a previous owner can no longer write.
 *
 * The token is at least the server's time in milliseconds. Restoring an old backup therefore cannot
 * cause a token to be reused.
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
    [`SELECT set_config('${READS_VERSION}', '${SCHEMA_VERSION}', true)`],
    [
      `UPDATE saguin_lease SET owner = (SELECT owner FROM saguin_owner), beat = beat + 1,
      lease_ms = $1, holder = $2`,
      leaseMs,
      holder,
    ],
  ]);
  return owner;
}

/**
 * Upgrades the broker's tables to the newest version in one transaction. The caller must hold the
 * schema's lock, so that no older broker is using the tables.
 * @param provider the name and the log of the provider. The log gets a line before and after an upgrade
 */
export async function upgradeTables(
  session: Runner,
  provider?: { readonly log: Log; readonly name: string },
): Promise<void> {
  const version = await storedVersion(session);
  if (version === SCHEMA_VERSION) return;
  const began = performance.now();
  const fields = { provider: provider?.name, from: version, to: SCHEMA_VERSION };
  provider?.log.info("storage is being upgraded", fields);
  // No heartbeat is sent during the upgrade. The endless lease keeps a standby from ending it.
  await takeNumber(session, "an upgrade", ENDLESS_LEASE_MS);
  await session.run([...stepsAfter(version), ["UPDATE meta SET version = $1", SCHEMA_VERSION]]);
  provider?.log.info("storage is upgraded; an older saguin cannot open it any more", {
    ...fields,
    milliseconds: Math.round(performance.now() - began),
  });
}
