import type { IngestScan, IngestStore, RowChoice } from "../storage/ingest.ts";

/** Rows of one transaction, which publishes wait for. */
export const ROWS_A_WRITE = 250;

export const EVERY_ROW: RowChoice = { among: new Map(), conditions: [] };

/** All ids are gathered before any row goes, because a scan counts its way through rows of one moment. */
export async function idsOf(
  store: IngestStore,
  scan: Omit<IngestScan, "columns">,
): Promise<number[]> {
  const ids: number[] = [];
  for await (const rows of store.scan({ ...scan, columns: [] })) {
    for (const [id] of rows) ids.push(id);
  }
  return ids;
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
