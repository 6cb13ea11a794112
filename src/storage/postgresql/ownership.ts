import { setTimeout as sleep } from "node:timers/promises";
import { serverText } from "../../config/postgresql_url.ts";
import type { Clock } from "../../platform/clock.ts";
import { errorText, type Log } from "../../platform/log.ts";
import { type LockWaitOptions, LOOK_EVERY_MS, takeLock, takeNumber, TRY_LOCK } from "./claim.ts";
import {
  ConnectionLost,
  type ConnectionOptions,
  findServer,
  PostgresqlConnection,
  type Target,
} from "./connection.ts";
import { ensureTables, holdersOf, Lock } from "./schema.ts";
import { rowsOf, type Runner } from "./statement.ts";

const LONGEST_PAUSE_MS = 500;

/** Creating the tables takes longer than a short lease. */
const SILENCE_AT_START_MS = 10_000;

export interface OwnershipOptions extends Target {
  readonly name: string;
  readonly leaseMs: number;
  /** How long work waits for a server. */
  readonly waitMs: number;
  readonly revision: string;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The session that holds the owner's lock and renews its lease. It alone looks for the primary: the other
 * connections of the provider go where it is, and end when it does.
 *
 * ```
 * claim --> held --connection lost--> seeking --another number, or an earlier mark--> ended
 *             ^-------same number--------+
 * ```
 */
export class Ownership {
  /** The number of the last transaction that is known to have committed. */
  mark = 0;
  /** Why nothing may be written any more. */
  ended: Error | undefined;
  /** Hears that the provider is no longer this broker's. */
  onLost: (why: Error) => void = () => {};
  #outage: { readonly since: number; why: string } | undefined;
  #renewedAt = performance.now();
  readonly #others = new Set<PostgresqlConnection>();
  readonly #stop = new AbortController();
  readonly #keeping: Promise<void>;

  private constructor(
    private readonly options: OwnershipOptions,
    private session: PostgresqlConnection,
    private pid: number,
    readonly owner: number,
  ) {
    this.#keeping = this.#keep();
  }

  /** @param checks statements that fail where the server is not fit; they run before any wait */
  static async claim(
    options: OwnershipOptions,
    waiting: LockWaitOptions,
    checks: readonly string[],
  ): Promise<Ownership> {
    const kept = sessionOptions(options);
    const session = await findServer(options, { ...kept, silenceMs: SILENCE_AT_START_MS });
    try {
      await ensureTables(session, options.schema, options.revision, options.clock.wall());
      for (const check of checks) await rowsOf(session, check);
      await takeLock(session, waiting);
      const owner = await takeNumber(
        session,
        `process ${Deno.pid} on ${Deno.hostname()}`,
        options.leaseMs,
      );
      const [[pid]] = await rowsOf(session, "SELECT pg_backend_pid()");
      session.options = kept;
      return new Ownership(options, session, pid, owner);
    } catch (error) {
      await session.end();
      throw error;
    }
  }

  /** The lease has run out, so another broker may be the owner by now. */
  get lapsed(): boolean {
    return this.ended !== undefined || performance.now() - this.#renewedAt > this.options.leaseMs;
  }

  get seeking(): boolean {
    return this.#outage !== undefined;
  }

  /**
   * Another connection to the primary. Waits for one until `waitMs` after `since`, or after the outage
   * began if that was earlier; with `Infinity`, for as long as the provider is this broker's.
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
        throw new Error(`waited ${this.options.waitMs} ms for the database: ${why}`);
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
    const connection = await PostgresqlConnection.open(session.server, this.options, options);
    if (session.closed) {
      await connection.close();
      throw new ConnectionLost("the server has closed the connection");
    }
    for (const other of this.#others) if (other.closed) this.#others.delete(other);
    this.#others.add(connection);
    return connection;
  }

  /** The stored mark. @throws Error, and ends, where the database is not as this broker left it */
  async verify(session: Runner): Promise<number> {
    const known = this.mark;
    const [[owner, mark, holder]] = await rowsOf(
      session,
      "SELECT o.owner, mark, holder FROM saguin_owner o, saguin_lease",
    );
    if (owner > this.owner) throw this.lose(`another broker has taken over (${holder})`);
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
    this.onLost(this.ended = new Error(why));
    this.#stop.abort();
    for (const connection of [...this.#others, this.session]) void connection.close(why);
    return this.ended;
  }

  /** Closes every connection. The lock goes with the last one, and a standby takes it at once. */
  async release(): Promise<void> {
    this.ended ??= new Error("is closed");
    this.#stop.abort();
    await Promise.all([...this.#others].map((connection) => connection.end()));
    await this.session.end();
    await this.#keeping;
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
      // A sign of life is worth nothing after a crash, so it waits for no disk.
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
      // The server may not have noticed that the last session is gone.
      const [, [[locked, pid]]] = await session.run([
        [`SELECT pg_terminate_backend(pid, 500) ${holdersOf(Lock.Owner)} AND pid = $1`, this.pid],
        [`SELECT ${TRY_LOCK}, pg_backend_pid()`],
      ]);
      if (!locked) throw new Error("another session holds the owner's lock");
      if (this.ended !== undefined) throw this.ended;
      [this.session, this.pid, this.#outage] = [session, pid, undefined];
    } catch (error) {
      await session.close();
      throw error;
    }
  }
}

function sessionOptions({ leaseMs }: OwnershipOptions): ConnectionOptions {
  return {
    silenceMs: leaseMs,
    // The server ends the session of a machine that is gone, even where no standby does.
    settings: {
      synchronous_commit: "local",
      statement_timeout: 0,
      idle_session_timeout: 2 * leaseMs + SILENCE_AT_START_MS,
    },
  };
}
