/** Takes ownership of a schema, so that only one broker writes to it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../../platform/log/log.ts";
import { SchemaHeld, ServerAway } from "../client/failures.ts";
import { holdersOf, Lock, SCHEMA_VERSION, storedVersion, THIS_SCHEMA } from "../schema/schema.ts";
import { hasEnded, holderText } from "./owner_file.ts";
import { OwnerSilence } from "./owner_silence.ts";
import { READS_VERSION } from "../schema/schema_steps.ts";
import { planUpgrade } from "../schema/upgrade_plan.ts";
import { isLockTimeout } from "../tables/locks.ts";
import { type Rows, rowsOf, type Runner } from "../client/statement.ts";

export const LOOK_EVERY_MS = 100;

/**
 * A lease time that never expires, used while a data migration owns the schema. A migration sends
 * no heartbeats, so it could not renew a normal lease. Its lock is released when its connection
 * closes.
 */
export const ENDLESS_LEASE_MS = 2 ** 31 - 1;

export const TRY_LOCK = `pg_try_advisory_lock(${Lock.Owner}, ${THIS_SCHEMA}::int)`;

/**
 * The value of the column `lease_ms` after a broker has released its lease, so that no broker holds
 * the schema.
 */
export const RELEASED = 0;

/**
 * The time that the active broker is given to reconnect after a database outage, before a standby
 * takes over. It is multiplied by the number of configured PostgreSQL servers.
 */
export const RECONNECT_MS = 3_000;

const PREPARE_EVERY_MS = 10_000;

/** How long the upgrade in a migration waits for a locked table. A broker has `wait_for_database`. */
const MIGRATION_WAIT_MS = 15_000;

export interface LockWaitOptions {
  readonly signal?: AbortSignal;
  /**
   * True if the PostgreSQL server has just recovered from an outage. This standby broker then gives
   * the active broker time to reconnect, because the active broker still has the MQTT and AMQP
   * clients.
   */
  readonly afterOutage?: boolean;
  /**
   * The extra milliseconds that a standby broker waits after a database outage before it takes
   * over. The time is added to the active broker's lease.
   */
  readonly reconnectMs?: number;
  /**
   * The lease duration in this broker's own configuration, used as a fallback. Normally a standby
   * broker waits for the duration that the active broker stored in PostgreSQL. A database failover
   * can lose that stored duration, and the standby then waits for `leaseMs`.
   */
  readonly leaseMs?: number;
  /**
   * Called while this broker waits for the schema's lock, whenever the lock's holder is seen to be
   * alive. The callback can throw to stop the wait.
   */
  alive(holder: string): void;
  /**
   * Called once if the schema's lock is free, but this broker must still wait for the previous
   * broker's lease to expire.
   */
  leased?(holder: string, leaseMs: number): void;
  /**
   * Called when this broker starts to wait for the schema's lock, and at intervals while it waits.
   * The callback can throw to stop the wait.
   */
  prepare?(): Promise<void>;
}

export interface SchemaLease {
  /**
   * The fencing token of the broker that owns the schema: a number that is new for each owner. It
   * is 0 if the schema has never had an owner.
   */
  readonly owner: number;
  readonly beat: number;
  readonly leaseMs: number;
  readonly holder: string;
  /**
   * The PostgreSQL backend process id of the other connection that holds the schema's lock, or null
   * if there is none.
   */
  readonly pid: number | null;
  readonly ownPid: number;
  readonly version: number;
}

const LOOK = `SELECT owner, beat, lease_ms, holder, (SELECT min(pid) ${holdersOf(Lock.Owner)}),
  pg_backend_pid(), (SELECT version FROM meta) FROM saguin_lease`;

function stateOf([[owner, beat, leaseMs, holder, pid, ownPid, version]]: Rows): SchemaLease {
  return { owner, beat, leaseMs, holder, pid, ownPid, version };
}

export const AT_ONCE: LockWaitOptions = {
  alive(holder) {
    throw new SchemaHeld(
      `is held by another broker (${holder}); stop that one, or write broker.standby: true to wait for it`,
    );
  },
};

/**
 * Takes the advisory lock that lets only one broker write to the schema, and waits for it if
 * necessary. Returns the lease of the previous lock holder.
 *
 * A free lock is not enough. The previous broker may have lost its connection without noticing, and
 * it acknowledges publishes until its lease ends. So this function also waits until one of these is
 * true:
 *
 * - That broker has released its lease.
 * - Its process has ended.
 * - It has sent no heartbeat for a whole lease time.
 *
 * The time is measured locally, so the machines' clocks need not agree.
 */
export async function takeLock(session: Runner, options: LockWaitOptions): Promise<SchemaLease> {
  const { signal, alive } = options;
  const silence = new OwnerSilence(options);
  let announced = false;
  let preparedAt = -Infinity;
  for (;; await sleep(LOOK_EVERY_MS, undefined, { signal })) {
    // The owner cannot send a heartbeat while the database accepts no writes. So a write must
    // succeed before the owner counts as silent. A slow write restarts the measurement.
    const probed = silence.exceedsLease;
    if (probed) await rowsOf(session, "UPDATE saguin_lease SET beat = beat");
    const state = stateOf(await rowsOf(session, LOOK));
    const { pid, leaseMs, holder } = state;
    // This call throws the sentence that names the newer broker.
    if (state.version > SCHEMA_VERSION) await storedVersion(session);
    const migration = leaseMs === ENDLESS_LEASE_MS;
    const renewed = silence.observe(state);
    if (pid !== null && (migration || renewed)) alive(holderText(holder));
    const lapsed = probed && silence.exceedsLease;
    if (pid !== null) {
      if (lapsed) await terminate(session, state);
    } else if (lapsed || migration || silence.isCurrent && isGivenUp(state)) {
      if (await lockUnlessRenewed(session, state)) return state;
    } else if (!announced && leaseMs !== RELEASED) {
      announced = true;
      options.leased?.(holderText(holder), leaseMs);
    }
    if (!migration && !lapsed && performance.now() - preparedAt > PREPARE_EVERY_MS) {
      await options.prepare?.();
      preparedAt = performance.now();
    }
  }
}

function isGivenUp({ leaseMs, holder }: SchemaLease): boolean {
  return leaseMs === RELEASED || hasEnded(holder);
}

/**
 * Terminates the PostgreSQL connection of a broker that holds the schema's lock but has stopped
 * sending heartbeats. Does nothing if a heartbeat has arrived since the lease was read.
 */
async function terminate(session: Runner, { beat, pid }: SchemaLease): Promise<void> {
  await rowsOf(
    session,
    `UPDATE saguin_lease SET beat = beat WHERE beat = $1
    RETURNING (SELECT pg_terminate_backend(pid) ${holdersOf(Lock.Owner)} AND pid = $2)`,
    beat,
    pid,
  );
}

/**
 * Tries to take the schema's advisory lock, and returns true on success. Returns false if another
 * connection holds the lock, or if another broker has renewed its lease since `state` was read.
 * Once this broker has the lock, no other broker can renew a lease.
 */
async function lockUnlessRenewed(session: Runner, state: SchemaLease): Promise<boolean> {
  const [[[locked]], rows] = await session.run([[`SELECT ${TRY_LOCK}`], [LOOK]]);
  if (!locked) return false;
  if (stateOf(rows).beat === state.beat) return true;
  await rowsOf(session, `SELECT pg_advisory_unlock(${Lock.Owner}, ${THIS_SCHEMA}::int)`);
  return false;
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
 * @param provider if given, the start and end of an upgrade are written to its `log`
 * @param known the current version of the tables, if the caller has read it while holding the lock
 * @throws Error if the role lacks a right or a table stays locked. The tables are then unchanged.
 */
export async function upgradeTables(
  session: Runner,
  provider?: { readonly log: Log; readonly name: string; readonly waitMs: number },
  known?: number,
): Promise<void> {
  const version = known ?? await storedVersion(session);
  if (version === SCHEMA_VERSION) return;
  const statements = await planUpgrade(session, version);
  const waitMs = provider?.waitMs ?? MIGRATION_WAIT_MS;
  const began = performance.now();
  const fields = { provider: provider?.name, from: version, to: SCHEMA_VERSION };
  provider?.log.info("storage is being upgraded", fields);
  await rowsOf(session, "SELECT set_config('lock_timeout', $1, false)", waitMs);
  try {
    // No heartbeat is sent during the upgrade. The endless lease keeps a standby from ending it.
    await takeNumber(session, "an upgrade", ENDLESS_LEASE_MS);
    await session.run(statements);
  } catch (error) {
    if (!isLockTimeout(error)) throw error;
    throw new ServerAway(
      `the upgrade of the schema has waited ${waitMs} ms for a table that another session uses, such ` +
        "as that of pg_dump, and has changed nothing; start again when that session has ended",
      { cause: error },
    );
  }
  await rowsOf(session, "RESET lock_timeout");
  provider?.log.info("storage is upgraded; an older saguin cannot open it any more", {
    ...fields,
    milliseconds: Math.round(performance.now() - began),
  });
}
