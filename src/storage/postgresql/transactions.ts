import { setTimeout as sleep } from "node:timers/promises";
import type { PostgresqlProviderConfiguration } from "../../config/configuration.ts";
import { LOOK_EVERY_MS } from "./claim.ts";
import {
  ConnectionLost,
  type ConnectionOptions,
  type PostgresqlConnection,
  sqlState,
} from "./connection.ts";
import type { Ownership } from "./ownership.ts";
import { holdersOf, Lock, THIS_SCHEMA } from "./schema.ts";
import { Raised, type Rows, rowsOf, type Runner, type Statement } from "./statement.ts";

type Acknowledge = PostgresqlProviderConfiguration["acknowledge"];

/** Without a named standby the server would commit without a word. */
export const HAS_STANDBY = `CASE WHEN current_setting('synchronous_standby_names') = '' THEN
  saguin_raise('55000', 'acknowledge is replicated, and the server has no synchronous standby; '
  || 'set synchronous_standby_names, or write acknowledge: synced') END`;

const FENCE = `UPDATE saguin_owner SET mark = CASE WHEN owner = $1 AND mark = $2 THEN $3::bigint
  ELSE saguin_raise('${Raised.Fenced}', 'the owner has changed') END`;

/**
 * The transactions of the one connection that writes, one at a time. Each checks the owner's number and
 * leaves its own as a mark, so that it is known to have committed or not, whenever the connection dies.
 */
export class PostgresqlTransactions implements Runner {
  /** What last kept an outcome from being found out. */
  unsettled: unknown;
  #connection: PostgresqlConnection | undefined;
  readonly #fence: string;
  readonly #options: ConnectionOptions;

  constructor(
    private readonly ownership: Ownership,
    private readonly acknowledge: Acknowledge,
    options: ConnectionOptions,
  ) {
    this.#fence = acknowledge === "replicated" ? `${FENCE} RETURNING ${HAS_STANDBY}` : FENCE;
    const synchronous_commit = acknowledge === "committed" ? "off" : "on";
    this.#options = { ...options, settings: { ...options.settings, synchronous_commit } };
  }

  /** Reads between two transactions. Nobody else writes, so what it finds holds for the next one. */
  run(statements: readonly Statement[]): Promise<Rows[]> {
    return this.#attempt((connection) => connection.run(statements));
  }

  /**
   * A transaction in one round trip. It answers with the rows of `reads`, which end it, and which are read
   * again where the answer was lost.
   */
  send(writes: readonly Statement[], reads: readonly Statement[]): Promise<Rows[]> {
    return this.#attempt(async (connection) => {
      const results = await this.#commit(connection, [this.#mark(), ...writes, ...reads], reads);
      return results.slice(results.length - reads.length);
    });
  }

  /** A transaction whose results are in hand before COMMIT is sent, which takes a second round trip. */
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

  /** As `send`, for changes of the schema at a start, which may take any time. */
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

  #mark(): Statement {
    const { owner, mark } = this.ownership;
    return [this.#fence, owner, mark, mark + 1];
  }

  /** Tries again for as long as work may wait. What it throws has left nothing, unless ownership ended. */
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

  /** A commit whose wait for the standby was cancelled is reported as a success, with a warning. */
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
   * Finds out whether the transaction of `mark` has committed, however long that takes: a refusal would be
   * as much a guess as an acknowledgement.
   */
  async #settle(mark: number, reads: readonly Statement[]): Promise<Rows[] | undefined> {
    const { ownership } = this;
    for (;; await sleep(5 * LOOK_EVERY_MS)) {
      try {
        if (await this.#connect(Infinity) < mark) return undefined;
        // It may be visible and not yet on a standby. A later commit takes it along.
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

  /** Ends the last writing session, in which a COMMIT may still be on its way. @return the stored mark */
  async #connect(since: number): Promise<number> {
    const { ownership } = this;
    await this.#connection?.end();
    const connection = this.#connection = await ownership.connect(this.#options, since);
    try {
      await ownership.verify(connection);
      await connection.run([
        [`SELECT pg_terminate_backend(pid) ${holdersOf(Lock.Writer)}`],
        [`SELECT pg_advisory_lock(${Lock.Writer}, ${THIS_SCHEMA}::int)`],
      ]);
      return await ownership.verify(connection);
    } catch (error) {
      await connection.close();
      throw error;
    }
  }
}
