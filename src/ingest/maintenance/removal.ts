import type { IngestScan, IngestStore, RowChoice } from "../../storage/contract/ingest.ts";

/** Small, because publishes must wait for the transaction that deletes or updates these rows. */
export const ROWS_A_WRITE = 250;

export const EVERY_ROW: RowChoice = { among: new Map(), conditions: [] };

/**
 * Returns the number of deleted rows. Rows inserted after the deletion began are kept. Otherwise a
 * device that keeps publishing would lose its new rows, and the deletion might never end.
 */
export async function removeChosen(
  store: IngestStore,
  choice: Omit<IngestScan, "columns">,
): Promise<number> {
  const scan = { ...choice, columns: [] };
  let newest = -Infinity;
  let removed = 0;
  for await (const rows of store.scan(scan)) {
    for (const [id] of rows) newest = Math.max(newest, id);
  }
  // Repeat until nothing is deleted, because a clock correction can move rows to where the scan has
  // already been.
  for (let again = newest > -Infinity; again;) {
    const before = removed;
    for await (const rows of store.scan(scan)) {
      const ids = rows.map(([id]) => id).filter((id) => id <= newest);
      removed += await removeAll(store, scan.table, ids);
    }
    again = removed > before;
  }
  return removed;
}

export async function removeAll(
  store: IngestStore,
  table: string,
  ids: readonly number[],
): Promise<number> {
  let removed = 0;
  for (let at = 0; at < ids.length; at += ROWS_A_WRITE) {
    removed += await store.remove(table, ids.slice(at, at + ROWS_A_WRITE));
  }
  return removed;
}
