/** Prepares a rollup for rows that are older than its retention has allowed so far. */
import type { IngestTable, Rollup } from "../config/ingest/table.ts";
import { scanPlaced } from "../ingest/queries/early_times.ts";
import { EVERY_ROW, removeChosen, ROWS_A_WRITE } from "../ingest/maintenance/removal.ts";
import { wholeBuckets } from "../ingest/rollups/refill.ts";
import { RollupSource } from "../ingest/rollups/source.ts";
import { Buckets, Zone } from "../platform/time/buckets.ts";
import type { IngestStore, RollupRow } from "../storage/contract/ingest.ts";
import { BUCKET } from "../storage/tables/figures.ts";

/**
 * Takes a rollup's cutoff away. It ignores rows from before the cutoff, even if its retention has
 * been lengthened since. Queries will then trust it for all times, so the older rows that the table
 * still has are counted first. The broker's next start sets the cutoff anew.
 */
export async function reachBack(
  store: IngestStore,
  table: IngestTable,
  rollup: Rollup,
): Promise<void> {
  const { upTo, since, held } = await store.rollupState(rollup.name);
  if (since === undefined) return;
  const buckets = new Buckets(rollup.every, new Zone(rollup.timeZone));
  const source = new RollupSource(rollup, buckets, table, store);
  const write = (rows: RollupRow[], since: number | undefined) =>
    store.changeRollup({ rollup: rollup.name, rows, replace: true, state: { upTo, since, held } });
  // The broker may have stopped before it had deleted all expired buckets.
  await removeChosen(store, { ...EVERY_ROW, table: rollup.name, time: BUCKET, to: since });
  let hasOlder = false;
  for await (const rows of scanPlaced(store, table, source.scanOf(undefined, since))) {
    hasOlder = rows.length > 0;
    if (hasOlder) break;
  }
  const parts = hasOlder ? wholeBuckets(source, { upTo, since: undefined }, () => {}, since) : [];
  for await (const part of parts) {
    while (part.length > 0) await write(part.splice(0, ROWS_A_WRITE), since);
  }
  await write([], undefined);
}
