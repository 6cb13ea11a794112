import {
  ConnectionLost,
  type ConnectionOptions,
  type PostgresqlConnection,
} from "../client/connection.ts";
import type { Ownership } from "../ownership/ownership.ts";
import type { Rows, Runner, Statement } from "../client/statement.ts";

/**
 * A connection that runs one read at a time. It connects on demand, and retries a read if the
 * connection is lost.
 */
export class PostgresqlReader implements Runner {
  #connection: PostgresqlConnection | undefined;

  constructor(private readonly ownership: Ownership, private readonly options: ConnectionOptions) {}

  /** If the connection is lost, the transaction has already ended. */
  async rollBack(): Promise<void> {
    await this.#connection?.run([["ROLLBACK"]]).catch(() => this.#connection!.close());
  }

  async run(statements: readonly Statement[]): Promise<Rows[]> {
    for (const since = performance.now();;) {
      if (this.#connection?.closed !== false) {
        this.#connection = await this.ownership.connect(this.options, since);
      }
      try {
        return await this.#connection.run(statements);
      } catch (error) {
        if (!(error instanceof ConnectionLost) || this.ownership.overdue(since)) throw error;
      }
    }
  }
}
