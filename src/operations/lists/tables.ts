/** Builds the web page's list of ingest tables, the SQL tables that store published messages. */
import { columnsOf } from "../../config/ingest_table.ts";
import type { Ingest } from "../../ingest/ingest.ts";

/**
 * Returns statistics for each SQL table of published messages. `rows` counts the written rows, and
 * `misfits` the values that did not fit their column. Both count from broker startup.
 */
export function tableRows(ingest: Ingest | undefined): object[] {
  return ingest?.store.tables.map((table, i) => ({
    table: table.name,
    columns: columnsOf(table).map(({ name, type }) => ({ name, type })),
    rows: ingest.tables[i]?.rows ?? 0,
    misfits: ingest.tables[i]?.report().reduce((sum, { count }) => sum + count, 0) ?? 0,
  })) ?? [];
}
