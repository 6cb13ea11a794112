/**
 * Reads the column `positions.filter_progress`. It belongs to no schema version, so that release 0.7.0
 * can open the database again, and any database may lack it.
 */
import type { Position } from "../../contract.ts";
import { withProgress } from "../../sessions/progress_text.ts";
import { POSITION_COLUMNS, positionOf, type SelectedRow } from "./row_mappers.ts";

export const PROGRESS_COLUMN = "filter_progress";

/**
 * The table, with NULL for the column while it is missing. A natural join takes a column from its left
 * side if it can, and both databases prepare a statement again when its table has changed.
 */
export const POSITIONS_WITH_PROGRESS =
  "positions NATURAL LEFT JOIN (SELECT CAST(NULL AS TEXT) AS filter_progress) AS absent";

export const WHOLE_POSITIONS =
  `SELECT ${POSITION_COLUMNS}, filter_progress FROM ${POSITIONS_WITH_PROGRESS}`;

/** `row` is one of `WHOLE_POSITIONS`. */
export function wholePositionOf(row: SelectedRow): Position {
  return withProgress(positionOf(row), row.at(-1));
}
