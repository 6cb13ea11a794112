import type { DatabaseSync } from "node:sqlite";
import { PROGRESS_COLUMN } from "../../../database/columns/progress_column.ts";
import type { SelectedRow } from "../../../database/columns/row_mappers.ts";
import {
  type ProgressRepair,
  repairsOf,
  STORED_PROGRESS,
} from "../../../database/start/progress_repairs.ts";
import { cached, iterate } from "../connection/statements.ts";
import { columnsOfTable } from "../schema/upgrade.ts";

export function neededProgressRepairs(database: DatabaseSync): ProgressRepair[] {
  if (!columnsOfTable(database, "positions").includes(PROGRESS_COLUMN)) return [];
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
