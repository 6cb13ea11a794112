import type { AnswerRow } from "./query.ts";
import { compareGroups } from "./tally.ts";

/**
 * Keeps the rows in which a state changes, and each series' last row before `from`.
 * @param batches rows that are sorted by series and time. The last cell is the state.
 * @param limit the most rows of a series. The newest are kept.
 */
export async function* changesIn(
  batches: AsyncIterable<readonly AnswerRow[]>,
  from: number,
  limit: number,
): AsyncIterable<readonly AnswerRow[]> {
  let kept: AnswerRow[] = [];
  for await (const rows of batches) {
    for (const row of rows) {
      const last = kept.at(-1);
      if (last === undefined || compareGroups(last.slice(1, -1), row.slice(1, -1)) !== 0) {
        yield kept.slice(-limit);
        kept = [row];
      } else if (row[0] < from) kept = [row];
      else if (row.at(-1) !== last.at(-1) && kept.push(row) > 2 * limit) kept = kept.slice(-limit);
    }
  }
  yield kept.slice(-limit);
}
