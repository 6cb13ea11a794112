/** Reads the column `positions.filter_progress`. */
import type { Position } from "../../contract.ts";
import { EMPTY_PROGRESS, STAMP_MODULUS, withProgress } from "../../sessions/progress_text.ts";
import { POSITION_COLUMNS, positionOf, type SelectedRow } from "./row_mappers.ts";

export const PROGRESS_COLUMN = "filter_progress";

/**
 * The table for a check or a migration, which may read an older schema that lacks the column. A natural
 * join takes a column from its left side if it can, so the NULL shows only then.
 */
export const POSITIONS_WITH_PROGRESS =
  "positions NATURAL LEFT JOIN (SELECT CAST(NULL AS TEXT) AS filter_progress) AS absent";

export const WHOLE_POSITIONS = `SELECT ${POSITION_COLUMNS}, filter_progress FROM positions`;

const STAMP = `(last_seen || ':' || (last_seen % ${STAMP_MODULUS}) || ' ')`;

/**
 * The upgrade of the stored texts, for both databases. It takes the stamp off a current text and empties a
 * stale one. A text without a stamp has the start of its JSON within nine characters.
 */
export const UNSTAMP_PROGRESS = `UPDATE positions SET filter_progress = CASE
    WHEN substr(filter_progress, 1, length(${STAMP})) = ${STAMP}
    THEN substr(filter_progress, length(${STAMP}) + 1) ELSE '${EMPTY_PROGRESS}' END
  WHERE filter_progress <> '${EMPTY_PROGRESS}' AND substr(filter_progress, 1, 9) NOT LIKE '% [%'`;

/** `row` is one of `WHOLE_POSITIONS`. */
export function wholePositionOf(row: SelectedRow): Position {
  return withProgress(positionOf(row), row.at(-1));
}
