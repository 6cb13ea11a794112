import type { DatabaseSync } from "node:sqlite";
import type { SelectedRow } from "../../../database/columns/row_mappers.ts";
import {
  type ProgressRepair,
  repairsOf,
  STORED_PROGRESS,
} from "../../../database/start/progress_repairs.ts";
import { cached, iterate } from "../connection/statements.ts";
import { hasProgressColumn } from "../schema/progress_column.ts";

export function neededProgressRepairs(database: DatabaseSync): ProgressRepair[] {
  if (!hasProgressColumn(database)) return [];
  const rows = iterate<SelectedRow>(database, STORED_PROGRESS, [], "bigint arrays");
  return rows.flatMap(repairsOf).toArray();
}

/** Makes the needed repairs, and returns them. */
export function repairProgress(database: DatabaseSync): ProgressRepair[] {
  const repairs = neededProgressRepairs(database);
  const update = "UPDATE positions SET filter_progress = ? WHERE channel = ? AND reader = ?";
  for (const { text, channel, reader } of repairs) {
    cached(database, update).run(text, channel, reader);
  }
  return repairs;
}
