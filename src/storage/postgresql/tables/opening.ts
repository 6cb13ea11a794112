import type { IngestTable } from "../../../config/ingest/table.ts";
import { GatheringRunner } from "../client/gathering.ts";
import { CATCH_UP_SUBSCRIPTIONS } from "../schema/sequences.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import { countUsage, ON_DISK, USED } from "../bookkeeping/usage.ts";
import { TableMaintenance } from "./maintenance.ts";
import { changesOf } from "./schema.ts";

interface OpenedTables {
  readonly maintenances: TableMaintenance[];
  /** The stored bytes that count against the size limit, or 0 if there is no limit. */
  readonly used: number;
  readonly bytesOnDisk: number;
}

/**
 * Creates or alters the tables in `added` to match the configuration. Checks of unchanged tables
 * are batched to save round trips.
 * @param open the tables that are already in use
 * @param bounded true if the storage has a size limit
 */
export async function openTables(
  transactions: PostgresqlTransactions,
  added: readonly IngestTable[],
  open: readonly IngestTable[],
  bounded: boolean,
): Promise<OpenedTables> {
  const reads = new GatheringRunner(transactions);
  const [changes, counting, [[[bytesOnDisk]]]] = await allEnded([
    allEnded(added.map((table) => changesOf(reads, table))),
    countUsage(reads, bounded, [...open, ...added].map(({ name }) => name)),
    reads.run([[ON_DISK], CATCH_UP_SUBSCRIPTIONS]),
  ]);
  for (const statements of changes) {
    if (statements.length > 0) await transactions.atLength(statements, []);
  }
  const maintenances = await allEnded(added.map((table) => TableMaintenance.load(reads, table)));
  for (const maintenance of maintenances) await maintenance.finishIfSmall(transactions);
  if (counting.length === 0) return { maintenances, used: 0, bytesOnDisk };
  const [[[used]]] = await transactions.atLength(counting, [[USED]]);
  return { maintenances, used, bytesOnDisk };
}

/** Works like `Promise.all`, but waits for all promises also if one of them fails. */
async function allEnded<T extends readonly unknown[] | []>(promises: T) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
