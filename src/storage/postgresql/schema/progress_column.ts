/**
 * A schema gets the column `positions.filter_progress` with its first value. So a site that never
 * stores one needs no right to alter the table, and no change at its logical replicas.
 */
import { errorText, type Log } from "../../../platform/log/log.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import type { Provider } from "../../contract.ts";
import { PROGRESS_COLUMN } from "../../database/columns/progress_column.ts";
import type { Write } from "../../database/requests/messages.ts";
import { countNewColumn } from "../bookkeeping/usage.ts";
import { sqlState } from "../client/connection.ts";
import type { Runner, Statement } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import { isLockTimeout } from "../tables/locks.ts";

export const FIND_PROGRESS_COLUMN: Statement = [
  `SELECT 1 FROM pg_attribute WHERE attrelid = 'positions'::regclass AND attname = '${PROGRESS_COLUMN}'`,
];

/** All writes wait while the change waits for its lock, which a dump holds until it ends. */
export const LIMIT_WAIT: Statement = ["SELECT set_config('lock_timeout', '500', true)"];
const RETRY_MS = 10_000;

/** Returns the statements that add the column, or none if it is there. */
export async function addingProgressColumn(runner: Runner): Promise<Statement[]> {
  const [found] = await runner.run([FIND_PROGRESS_COLUMN]);
  if (found.length > 0) return [];
  return [
    [`ALTER TABLE positions ADD COLUMN ${PROGRESS_COLUMN} text`],
    ...await countNewColumn(runner, "positions", PROGRESS_COLUMN),
  ];
}

export class ProgressColumn {
  refusal: Provider["progressRefusal"];
  #refusedAt: number | undefined;

  constructor(
    public exists: boolean,
    private readonly transactions: PostgresqlTransactions,
    private readonly provider: { readonly name: string; readonly log: Log; readonly clock: Clock },
  ) {}

  isMissingFor(writes: readonly Write[]): boolean {
    return !this.exists &&
      writes.some((write) => write.op === "savePosition" && write.position.filterProgress);
  }

  /** While the server refuses, positions are stored without the value, so that readers can go on. */
  async tryToAdd(): Promise<void> {
    const { transactions, provider: { name, log, clock } } = this;
    if (clock.monotonic() - (this.#refusedAt ?? -Infinity) < RETRY_MS) return;
    try {
      await transactions.send([LIMIT_WAIT, ...await addingProgressColumn(transactions)], []);
      this.exists = true;
      this.refusal = undefined;
    } catch (error) {
      if (sqlState(error) === undefined) throw error;
      if (this.#refusedAt === undefined) {
        log.warn("the column filter_progress cannot be added; readers may get records twice", {
          provider: name,
          error: errorText(error),
        });
      }
      this.refusal = isLockTimeout(error) ? "lock" : "other";
      this.#refusedAt = clock.monotonic();
    }
  }
}
