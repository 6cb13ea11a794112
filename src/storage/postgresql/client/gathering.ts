import { setImmediate as nextTurn } from "node:timers/promises";
import type { Rows, Runner, Statement } from "./statement.ts";

/**
 * The maximum number of reads that are sent to PostgreSQL in one round trip. They run as one
 * transaction, and a transaction can lock only a limited number of tables.
 */
const MOST_CALLS = 256;

interface GatheredRead extends PromiseWithResolvers<Rows[]> {
  readonly statements: readonly Statement[];
}

/**
 * Collects the reads of one event-loop turn and sends them to the server together, in one round
 * trip. If one read in a batch fails, all of them fail.
 */
export class GatheringRunner implements Runner {
  readonly #calls: GatheredRead[] = [];
  #sending = false;

  constructor(private readonly runner: Runner) {}

  run(statements: readonly Statement[]): Promise<Rows[]> {
    const call = { statements, ...Promise.withResolvers<Rows[]>() };
    this.#calls.push(call);
    if (!this.#sending) void this.#send();
    return call.promise;
  }

  async #send(): Promise<void> {
    this.#sending = true;
    while (this.#calls.length > 0) {
      await nextTurn();
      const calls = this.#calls.splice(0, MOST_CALLS);
      try {
        const results = await this.runner.run(calls.flatMap(({ statements }) => statements));
        for (const { statements, resolve } of calls) resolve(results.splice(0, statements.length));
      } catch (error) {
        // The caller may use the connection after this error, so no further read may be sent.
        for (const { reject } of [...calls, ...this.#calls.splice(0)]) reject(error);
      }
    }
    this.#sending = false;
  }
}
