import { setTimeout as sleep } from "node:timers/promises";
import { serverText } from "../../../config/values/postgresql_url.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import {
  type LockWaitOptions,
  LOOK_EVERY_MS,
  RECONNECT_MS,
  RELEASED,
  takeLock,
  takeNumber,
  TRY_LOCK,
  upgradeTables,
} from "./claim.ts";
import {
  ConnectionLost,
  type ConnectionOptions,
  findServer,
  PostgresqlConnection,
  type Target,
} from "../client/connection.ts";
import { ServerAway } from "../client/failures.ts";
import { holderText, OwnerFile, removeFileOf } from "./owner_file.ts";
import { SpareConnections } from "./readiness.ts";
import { ensureTables, holdersOf, Lock } from "../schema/schema.ts";
import { planUpgrade } from "../schema/upgrade_plan.ts";
import { rowsOf, type Runner } from "../client/statement.ts";

const LONGEST_PAUSE_MS = 500;

/**
 * The timeout for a response from PostgreSQL during startup, when creating the tables can be slow.
 * After startup, the configured lease time is used as the timeout.
 */
const SILENCE_AT_START_MS = 10_000;

/** How long the broker waits at shutdown for PostgreSQL to record that its lease is released. */
const RELEASE_MS = 2_000;

export interface ClaimOptions extends Pick<LockWaitOptions, "signal" | "afterOutage" | "alive"> {
  /**
   * A callback that checks the configuration against the database while this broker waits as a
   * standby. If it is given, the standby also keeps spare connections open for a quick takeover.
   */
  checkAhead?(session: Runner): Promise<void>;
}

interface ClaimedSchema {
  readonly session: PostgresqlConnection;
  readonly pid: number;
  readonly owner: number;
  /** The value of `performance.now()` just before this broker wrote its lease to the database. */
  readonly askedAt: number;
  readonly file: OwnerFile | undefined;
  readonly spares: SpareConnections;
}

export interface OwnershipOptions extends Target {
  readonly name: string;
  readonly leaseMs: number;
  /** How long a read or write waits for a server to become available, in milliseconds. */
  readonly waitMs: number;
  readonly revision: string;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Keeps this broker the only writer (the owner) of a PostgreSQL schema. One connection holds an
 * advisory lock and renews the broker's lease with heartbeats.
 *
 * If that connection is lost, the broker's other connections are closed, and this class searches
 * for the primary server again. The broker continues if it is still the owner and no commit is
 * missing. Ownership ends if another broker has taken over, or if the server has lost committed
 * transactions.
 *
 * Only this class searches for the primary server. The other connections use the server that it
 * found.
 */
export class Ownership {
  /**
   * The sequence number of this broker's last write transaction that is known to have committed.
   */
  mark = 0;
  /**
   * The reason why this broker may no longer write to the schema, such as a takeover by another
   * broker. Undefined while this broker may write.
   */
  ended: Error | undefined;
  onLost: (why: Error) => void = () => {};
  #outage: { readonly since: number; why: string } | undefined;
  readonly owner: number;
  private session: PostgresqlConnection;
  private pid: number;
  #renewedAt: number;
  #leaseIsGone = false;
  readonly #file: OwnerFile | undefined;
  readonly #spares: SpareConnections;
  readonly #others = new Set<PostgresqlConnection>();
  readonly #stop = new AbortController();
  readonly #keeping: Promise<void>;

  private constructor(private readonly options: OwnershipOptions, claimed: ClaimedSchema) {
    this.session = claimed.session;
    this.pid = claimed.pid;
    this.owner = claimed.owner;
    this.#renewedAt = claimed.askedAt;
    this.#file = claimed.file;
    this.#spares = claimed.spares;
    this.#keeping = this.#keep();
  }

  /**
   * Connects, creates the tables if they are missing, and makes this broker the only writer of the
   * schema.
   * @param checks SQL statements that fail if the server is unsuitable. They run before the wait
   *   for the schema's lock.
   */
  static async claim(
    options: OwnershipOptions,
    waiting: ClaimOptions,
    checks: readonly string[],
  ): Promise<Ownership> {
    const kept = sessionOptions(options);
    const session = await findServer(options, { ...kept, silenceMs: SILENCE_AT_START_MS });
    const spares = new SpareConnections(options, Math.min(options.leaseMs, RECONNECT_MS));
    const { checkAhead } = waiting;
    let file: OwnerFile | undefined;
    try {
      const { schema, revision, clock } = options;
      const version = await ensureTables(session, schema, revision, clock.wall());
      // A standby that could not upgrade the schema must refuse now, and not at its takeover.
      await planUpgrade(session, version);
      for (const check of checks) await rowsOf(session, check);
      const previous = await takeLock(session, {
        ...waiting,
        leaseMs: options.leaseMs,
        reconnectMs: RECONNECT_MS * options.url.servers.length,
        leased: (holder, leaseMs) =>
          options.log.info("the broker waits until the lease of the previous owner has ended", {
            provider: options.name,
            holder,
            lease_ms: leaseMs,
          }),
        prepare: checkAhead && (() => checkAhead(session).then(() => spares.refresh(session))),
      });
      // An upgrade may read a large table, so it has no time limit.
      session.options = { ...kept, silenceMs: undefined };
      await upgradeTables(session, options, previous.version);
      session.options = { ...kept, silenceMs: SILENCE_AT_START_MS };
      file = OwnerFile.create();
      const holder = `process ${Deno.pid} on ${Deno.hostname()}`;
      const askedAt = performance.now();
      const owner = await takeNumber(session, file?.namedIn(holder) ?? holder, options.leaseMs);
      removeFileOf(previous.holder);
      session.options = kept;
      return new Ownership(options, {
        session,
        pid: previous.ownPid,
        owner,
        askedAt,
        file,
        spares,
      });
    } catch (error) {
      file?.remove();
      await Promise.all([session.end(), spares.close()]);
      throw error;
    }
  }

  /**
   * True if this broker has not renewed its lease on the schema in time, so that another broker may
   * have taken over.
   */
  get lapsed(): boolean {
    return this.ended !== undefined || performance.now() - this.#renewedAt > this.options.leaseMs;
  }

  get seeking(): boolean {
    return this.#outage !== undefined;
  }

  /**
   * Opens another connection to the primary PostgreSQL server. It retries until the timeout
   * `waitMs` has passed.
   * @param since the start time of the timeout. If a PostgreSQL outage began earlier, the timeout
   *   counts from the start of the outage. Pass `Infinity` to retry for as long as this broker owns
   *   the schema.
   */
  async connect(options: ConnectionOptions, since: number): Promise<PostgresqlConnection> {
    for (;; await sleep(LOOK_EVERY_MS)) {
      if (this.ended !== undefined) throw this.ended;
      let why = this.#outage?.why;
      try {
        if (why === undefined) return await this.#beside(this.session, options);
      } catch (error) {
        why = errorText(error);
      }
      if (since !== Infinity && this.overdue(Math.min(since, this.#outage?.since ?? since))) {
        throw new ServerAway(`waited ${this.options.waitMs} ms for the database: ${why}`);
      }
    }
  }

  overdue(since: number): boolean {
    return performance.now() - since >= this.options.waitMs;
  }

  async #beside(
    session: PostgresqlConnection,
    options: ConnectionOptions,
  ): Promise<PostgresqlConnection> {
    const connection = await this.#spares.take(options) ??
      await PostgresqlConnection.open(session.server, this.options, options);
    if (session.closed) {
      await connection.close();
      throw new ConnectionLost("the server has closed the connection");
    }
    for (const other of this.#others) if (other.closed) this.#others.delete(other);
    this.#others.add(connection);
    return connection;
  }

  /**
   * Checks that no other broker has taken over the schema, and that the server has not lost a
   * committed transaction. Returns the sequence number of the last committed transaction.
   * @throws Error if the check fails, after which this broker may no longer write
   */
  async verify(session: Runner): Promise<number> {
    const known = this.mark;
    const [[owner, mark, holder]] = await rowsOf(
      session,
      "SELECT o.owner, mark, holder FROM saguin_owner o, saguin_lease",
    );
    if (owner > this.owner) {
      this.#leaseIsGone = true;
      throw this.lose(`another broker has taken over (${holderText(holder)})`);
    }
    if (owner === this.owner && mark >= known) return mark;
    throw this.lose(
      `the database has lost the last ${
        owner === this.owner ? known - mark : known
      } transactions that it had ` +
        "committed; acknowledge: synced prevents that at a crash, and replicated at a failover",
    );
  }

  lose(why: string): Error {
    if (this.ended !== undefined) return this.ended;
    this.onLost(this.ended = new ServerAway(why));
    this.#stop.abort();
    for (const connection of [...this.#others, this.session]) void connection.close(why);
    return this.ended;
  }

  /**
   * Releases the lease and closes every connection, so a standby broker can take over at once. The
   * broker must acknowledge nothing after this call.
   */
  async release(): Promise<void> {
    this.ended ??= new Error("is closed");
    this.#stop.abort();
    const deadline = setTimeout(() => this.session.close("no answer"), RELEASE_MS);
    const others = [...this.#others].map((connection) => connection.end());
    await Promise.all([...others, this.#spares.close(), this.#keeping]);
    if (!this.#leaseIsGone) await this.#releaseLease();
    clearTimeout(deadline);
    if (this.#leaseIsGone) this.#file?.remove();
    else this.#file?.unlock();
    await this.session.end();
  }

  async #releaseLease(): Promise<void> {
    const { log, name: provider } = this.options;
    try {
      await rowsOf(
        this.session,
        `UPDATE saguin_lease SET lease_ms = ${RELEASED} WHERE owner = $1`,
        this.owner,
      );
      this.#leaseIsGone = true;
    } catch (error) {
      log.info("the lease could not be released; the next owner waits until it ends", {
        provider,
        error: errorText(error),
      });
    }
  }

  async #keep(): Promise<void> {
    const { leaseMs, log, name: provider } = this.options;
    const { signal } = this.#stop;
    for (let said = ""; !signal.aborted;) {
      try {
        if (this.#outage !== undefined) await this.#seek();
        await this.#renew();
        if (said !== "") {
          log.warn("the database of a storage provider is back", {
            provider,
            server: serverText(this.session.server),
          });
        }
        said = "";
      } catch (thrown) {
        if (signal.aborted) return;
        const error = errorText(thrown);
        if (this.session.closed) {
          this.#outage = { since: this.#outage?.since ?? performance.now(), why: error };
          for (const connection of this.#others) void connection.close(error);
          void this.#spares.close();
        }
        if (error !== said) {
          log.error("the database of a storage provider cannot be used", { provider, error });
        }
        said = error;
      }
      const pause = this.seeking ? 2 * LOOK_EVERY_MS : Math.min(leaseMs / 5, LONGEST_PAUSE_MS);
      await Promise.allSettled([sleep(pause, undefined, { signal })]);
    }
  }

  async #renew(): Promise<void> {
    const asked = performance.now();
    const [, { count }] = await this.session.run([
      // A heartbeat does not need to survive a crash, so its commit does not wait for the disk.
      ["SELECT set_config('synchronous_commit', 'off', true)"],
      ["UPDATE saguin_lease SET beat = beat + 1 WHERE owner = $1", this.owner],
    ]);
    if (count === 1) this.#renewedAt = asked;
    else await this.verify(this.session);
  }

  async #seek(): Promise<void> {
    const session = await findServer(
      this.options,
      sessionOptions(this.options),
      this.session.server,
    );
    try {
      await this.verify(session);
      // The server may not have noticed yet that our previous session is dead, so terminate it.
      const [, [[locked, pid]]] = await session.run([
        [`SELECT pg_terminate_backend(pid, 500) ${holdersOf(Lock.Owner)} AND pid = $1`, this.pid],
        [`SELECT ${TRY_LOCK}, pg_backend_pid()`],
      ]);
      if (!locked) throw new Error("another session holds the owner's lock");
      if (this.ended !== undefined) throw this.ended;
      this.session = session;
      this.pid = pid;
      this.#outage = undefined;
    } catch (error) {
      await session.close();
      throw error;
    }
  }
}

function sessionOptions({ leaseMs }: OwnershipOptions): ConnectionOptions {
  return {
    silenceMs: leaseMs,
    // With the idle timeout, the server ends the session of a dead machine even if there is no
    // standby broker to do that.
    settings: {
      synchronous_commit: "local",
      statement_timeout: 0,
      idle_session_timeout: 2 * leaseMs + SILENCE_AT_START_MS,
    },
  };
}
