import type { IngestScan, IngestStore, RowChoice } from "../storage/ingest.ts";

/** Rows of one transaction, which publishes wait for. */
export const ROWS_A_WRITE = 250;

export const EVERY_ROW: RowChoice = { among: new Map(), conditions: [] };

/**
 * Deletes the rows that a scan finds now, holding one piece of it at a time. The newest is found first, so
 * that a device that goes on publishing neither loses its new rows nor keeps the deletion from ending.
 */
export async function removeChosen(
  store: IngestStore,
  choice: Omit<IngestScan, "columns">,
): Promise<number> {
  const scan = { ...choice, columns: [] };
  let [newest, removed] = [-Infinity, 0];
  for await (const rows of store.scan(scan)) {
    for (const [id] of rows) newest = Math.max(newest, id);
  }
  // A step of the clock may move rows behind the scan.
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
