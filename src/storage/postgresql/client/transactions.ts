import { setTimeout as sleep } from "node:timers/promises";
import type { PostgresqlProviderConfiguration } from "../../../config/configuration.ts";
import { LOOK_EVERY_MS } from "../ownership/claim.ts";
import {
  ConnectionLost,
  type ConnectionOptions,
  type PostgresqlConnection,
  sqlState,
} from "./connection.ts";
import { updateCurrent } from "../bookkeeping/generations.ts";
import type { Ownership } from "../ownership/ownership.ts";
import { holdersOf, Lock, THIS_SCHEMA } from "../schema/schema.ts";
import { Raised, type Rows, rowsOf, type Runner, type Statement } from "./statement.ts";
import { IS_WRITER } from "../bookkeeping/usage.ts";

type Acknowledge = PostgresqlProviderConfiguration["acknowledge"];

export const NAMES_STANDBY = "current_setting('synchronous_standby_names') <> ''";
export const NO_STANDBY = "acknowledge is replicated, and the server has no synchronous standby; " +
  "set synchronous_standby_names, or write acknowledge: synced";

/**
 * SQL that raises an error if the server has no synchronous standby configured. Without this check,
 * the server would silently commit without the replication that the broker promises.
 */
export const HAS_STANDBY =
  `CASE WHEN NOT ${NAMES_STANDBY} THEN saguin_raise('55000', '${NO_STANDBY}') END`;

/**
 * Returns the first SQL statement of each write transaction. It fails if another broker has taken
 * over the schema. Its parameters are:
 *
 * - `$1`: this broker's fencing token, which must equal the stored token.
 * - `$2`: the previous transaction's number, which must equal the stored number.
 * - `$3`: the new transaction number to store.
 * @param check an SQL expression that is evaluated if `$1` and `$2` both match
 */
function fence(check: string): string {
  return `WITH marked AS (${updateCurrent("saguin_owner", "owner = $1", "mark = $3")}
      AND mark = $2 RETURNING 1)
    SELECT CASE WHEN EXISTS (SELECT FROM marked) THEN ${check}
      ELSE saguin_raise('${Raised.Fenced}', 'the owner has changed') END`;
}

/**
 * Runs write transactions one at a time on a single connection. Each transaction checks that no
 * other broker has taken over, and stores its own sequence number. After a lost connection, the
 * stored number shows whether the last transaction committed.
 */
export class PostgresqlTransactions implements Runner {
  /**
   * The latest error from checking whether the last transaction committed. The broker repeats that
   * check after it has lost its PostgreSQL connection.
   */
  unsettled: unknown;
  #connection: PostgresqlConnection | undefined;
  readonly #fence: string;
  readonly #options: ConnectionOptions;

  constructor(
    private readonly ownership: Ownership,
    private readonly acknowledge: Acknowledge,
    options: ConnectionOptions,
  ) {
    this.#fence = fence(acknowledge === "replicated" ? HAS_STANDBY : "0");
    const synchronous_commit = acknowledge === "committed" ? "off" : "on";
    const settings = { ...options.settings, synchronous_commit, [IS_WRITER]: "on" };
    this.#options = { ...options, settings };
  }

  /**
   * Runs queries between two write transactions, on the connection that the broker uses for writes.
   * No other connection writes, so the results are still valid in the next transaction.
   */
  run(statements: readonly Statement[]): Promise<Rows[]> {
    return this.#attempt((connection) => connection.run(statements));
  }

  /**
   * Runs one transaction in one round trip: first the statements in `writes`, then those in
   * `reads`. Returns the results of `reads`. If the transaction commits but its response is lost,
   * only the reads are repeated.
   */
  send(writes: readonly Statement[], reads: readonly Statement[]): Promise<Rows[]> {
    return this.#attempt(async (connection) => {
      const results = await this.#commit(connection, [this.#mark(), ...writes, ...reads], reads);
      return results.slice(results.length - reads.length);
    });
  }

  /**
   * Runs a transaction in one round trip and returns all its results. The transaction must be safe
   * to run twice, because it runs again if it commits but its response is lost.
   */
  async sendRepeatable(statements: readonly Statement[]): Promise<Rows[]> {
    for (;;) {
      const results = await this.#attempt((connection) =>
        this.#commit(connection, [this.#mark(), ...statements], [])
      );
      if (results.length > statements.length) return results.slice(1);
    }
  }

  /** Runs a transaction and receives its results before sending COMMIT. */
  transact(statements: readonly Statement[]): Promise<Rows[]> {
    return this.#attempt(async (connection) => {
      let results: Rows[];
      try {
        results = await connection.run([["BEGIN"], this.#mark(), ...statements]);
      } catch (error) {
        await rowsOf(connection, "ROLLBACK");
        throw error;
      }
      await this.#commit(connection, [["COMMIT"]], []);
      return results.slice(2);
    });
  }

  /**
   * Runs `writes` and then `reads` as one transaction without a statement timeout, and returns the
   * rows of `reads`. This is for schema changes at startup, which can take a long time.
   */
  async atLength(writes: readonly Statement[], reads: readonly Statement[]): Promise<Rows[]> {
    if (writes.length === 0) return this.run(reads);
    const { silenceMs } = this.#options;
    const patient: Statement = [
      "SELECT set_config('lock_timeout', current_setting('statement_timeout'), true), set_config('statement_timeout', '0', true)",
    ];
    this.#options.silenceMs = undefined;
    return await this.send([patient, ...writes], reads).finally(() =>
      this.#options.silenceMs = silenceMs
    );
  }

  /** Waits until all earlier commits are on the server's disk. */
  async flush(): Promise<void> {
    if (this.acknowledge !== "committed") return;
    await this.sendRepeatable([["SELECT set_config('synchronous_commit', 'local', true)"]]);
  }

  #mark(): Statement {
    const { owner, mark } = this.ownership;
    return [this.#fence, owner, mark, mark + 1];
  }

  /**
   * Runs the callback `work` on the connection that is used for writes. If the connection is lost,
   * it reconnects and retries until the timeout `waitMs` has passed.
   *
   * If this method throws, nothing was stored, unless this broker has lost ownership of the schema.
   * In that case the write may or may not have been stored.
   */
  async #attempt<T>(work: (connection: PostgresqlConnection) => Promise<T>): Promise<T> {
    const { ownership } = this;
    for (const since = performance.now();; await sleep(LOOK_EVERY_MS)) {
      try {
        if (this.#connection?.closed !== false) await this.#connect(since);
        return await work(this.#connection!);
      } catch (error) {
        if (sqlState(error) === Raised.Fenced) {
          throw ownership.lose("another broker has taken over");
        }
        if (!(error instanceof ConnectionLost) || ownership.overdue(since)) throw error;
      }
    }
  }

  async #commit(
    connection: PostgresqlConnection,
    statements: readonly Statement[],
    reads: readonly Statement[],
  ): Promise<Rows[]> {
    if (connection.closed) throw new ConnectionLost("the connection was closed");
    const { mark } = this.ownership;
    this.unsettled = undefined;
    try {
      const results = await this.#durably(connection, statements);
      this.ownership.mark = mark + 1;
      return results;
    } catch (error) {
      const results = error instanceof ConnectionLost && await this.#settle(mark + 1, reads);
      if (!results) throw error;
      return results;
    }
  }

  /**
   * Runs statements that end in a commit, and checks that the commit was replicated if the
   * configuration requires that.
   *
   * PostgreSQL reports success, with only a warning, if its wait for the standby server was
   * cancelled. So when replication is required, any warning makes this method throw.
   */
  async #durably(
    connection: PostgresqlConnection,
    statements: readonly Statement[],
  ): Promise<Rows[]> {
    const { warnings } = connection;
    const results = await connection.run(statements);
    if (connection.warnings === warnings || this.acknowledge !== "replicated") return results;
    await connection.close();
    throw new ConnectionLost("the wait for the standby was cancelled");
  }

  /**
   * Finds out whether a transaction committed before its connection was lost. `mark` is the
   * transaction's sequence number. Returns the rows of `reads` if it committed, and undefined if
   * not.
   *
   * The check retries without a time limit. Until the outcome is known, the broker can neither
   * acknowledge nor refuse the write.
   */
  async #settle(mark: number, reads: readonly Statement[]): Promise<Rows[] | undefined> {
    const { ownership } = this;
    for (;; await sleep(5 * LOOK_EVERY_MS)) {
      try {
        if (await this.#connect(Infinity) < mark) return undefined;
        // The commit may be visible but not replicated yet. Another synchronous commit ensures that
        // it is.
        const results = await this.#durably(this.#connection!, [[
          this.#fence,
          ownership.owner,
          mark,
          mark,
        ], ...reads]);
        ownership.mark = mark;
        return results;
      } catch (error) {
        if (ownership.ended !== undefined) throw ownership.ended;
        this.unsettled = error;
      }
    }
  }

  /**
   * Opens a new connection for writes. It also makes PostgreSQL terminate the previous connection,
   * which may still be running a COMMIT.
   * @return the sequence number of the last committed transaction
   */
  async #connect(since: number): Promise<number> {
    const { ownership } = this;
    await this.#connection?.end();
    const connection = this.#connection = await ownership.connect(this.#options, since);
    try {
      // After a takeover the lock belongs to the new owner, whose session must not be ended.
      const owns = "EXISTS (SELECT FROM saguin_owner WHERE owner = $1)";
      const lock = `pg_advisory_lock(${Lock.Writer}, ${THIS_SCHEMA}::int)`;
      // Both requests share a round trip.
      const [, mark] = await Promise.all([
        connection.run([
          [
            `SELECT pg_terminate_backend(pid) ${holdersOf(Lock.Writer)} AND ${owns}`,
            ownership.owner,
          ],
          [`SELECT ${lock} WHERE ${owns}`, ownership.owner],
        ]),
        ownership.verify(connection),
      ]);
      return mark;
    } catch (error) {
      await connection.close();
      throw error;
    }
  }
}
