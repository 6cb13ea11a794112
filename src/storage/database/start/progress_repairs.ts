/** Finds the stored progress of filters that is garbled or lies past the end of its channel. */
import { withProgressUpTo } from "../../sessions/progress_bounds.ts";
import { EMPTY_PROGRESS, isGarbledProgress, progressText } from "../../sessions/progress_text.ts";
import { POSITIONS_WITH_PROGRESS, wholePositionOf } from "../columns/progress_column.ts";
import { POSITION_COLUMNS, type SelectedRow } from "../columns/row_mappers.ts";

/** The caller can append more `AND` conditions. */
export const STORED_PROGRESS = `SELECT ${POSITION_COLUMNS},
  (SELECT next FROM channels WHERE name = channel), filter_progress
  FROM ${POSITIONS_WITH_PROGRESS} WHERE filter_progress IS NOT NULL`;

export interface ProgressRepair {
  readonly channel: string;
  readonly reader: string;
  readonly fault: "is garbled" | "lies past the end of the channel";
  /** The value to store instead. */
  readonly text: string;
}

/** `row` is one of `STORED_PROGRESS`. A value that is sound, or only stale, needs no repair. */
export function repairsOf(row: SelectedRow): ProgressRepair[] {
  const [reader, offset, , lastSeen, , channel, next, text] = row;
  const isReadable = Number.isSafeInteger(Number(offset)) && /^-?\d+$/.test(`${lastSeen}`);
  if (!isReadable || isGarbledProgress(text)) {
    return [{ channel, reader, fault: "is garbled", text: EMPTY_PROGRESS }];
  }
  const position = wholePositionOf(row);
  const cut = withProgressUpTo(position, Number(next ?? Infinity));
  if (cut === position) return [];
  return [{ channel, reader, fault: "lies past the end of the channel", text: progressText(cut)! }];
}
