/** Gives rollups their columns for the mean over time. A rollup also works without them. */
import { quoted } from "../../../config/ingest/names.ts";
import type { IngestTable } from "../../../config/ingest/table.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import { heldColumn } from "../../tables/held.ts";
import { heldAmong } from "../../tables/rollup_definition.ts";
import { sqlState } from "../client/connection.ts";
import { GatheringRunner } from "../client/gathering.ts";
import { rowsOf, type Runner, type Statement } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import { LIMIT_WAIT } from "../schema/progress_column.ts";
import { isLockTimeout } from "./locks.ts";

/** Selects a rollup's definition, the names of its columns, and its state. */
export const STORED_ROLLUP = `SELECT definition, ARRAY(SELECT attname::text FROM pg_attribute
    WHERE attrelid = to_regclass(quote_ident(name)) AND NOT attisdropped), up_to, since
  FROM saguin_rollups WHERE name = $1`;

const PUBLISHED = "SELECT tablename FROM pg_publication_tables WHERE schemaname = current_schema()";

async function addition(runner: Runner, rollup: string): Promise<Statement | undefined> {
  const [[definition, columns]] = await rowsOf(runner, STORED_ROLLUP, rollup);
  const added = heldAmong(definition, columns).missing
    .map((value) => `ADD COLUMN ${quoted(heldColumn(value))} float8`);
  return added.length === 0 ? undefined : [`ALTER TABLE ${quoted(rollup)} ${added.join(", ")}`];
}

export async function addHeldColumns(
  transactions: PostgresqlTransactions,
  tables: readonly IngestTable[],
  { name: provider, log }: { readonly name: string; readonly log: Log },
): Promise<void> {
  const reads = new GatheringRunner(transactions);
  const rollups = tables.flatMap(({ rollups = [] }) => rollups.map(({ name }) => name));
  const additions = await Promise.all(rollups.map((name) => addition(reads, name)));
  if (!additions.some(Boolean)) return;
  const published = (await rowsOf(transactions, PUBLISHED)).flat();
  // A dump locks all tables, and the start must not wait for each.
  let lock: string | undefined;
  for (const [i, statement] of additions.entries()) {
    if (statement === undefined) continue;
    let error = published.includes(rollups[i]) ? "a logical replica would stop at it" : lock;
    try {
      if (error === undefined) await transactions.send([LIMIT_WAIT, statement], []);
    } catch (refusal) {
      if (sqlState(refusal) === undefined) throw refusal;
      error = errorText(refusal);
      if (isLockTimeout(refusal)) lock = error;
    }
    if (error === undefined) continue;
    log.warn("a rollup cannot get its columns for the mean over time, which stays an estimate", {
      provider,
      table: rollups[i],
      error,
      sql: statement[0],
    });
  }
}
