/** Answers `changes` with `_runs`, which a timeline needs to show when a device was silent. */
import type { AnswerRow, QueryResult, TableQuery } from "../../ingest/queries/query.ts";
import { compareGroups } from "../../ingest/queries/tally.ts";
import type { Cell } from "../../storage/contract/ingest.ts";
import { StateRuns } from "../topics/state_runs.ts";

/** The values of `_runs` with which a row without a value has the state NULL, and each cell's state. */
const WITH_NULLS = new Map<string | null, (cell: Cell) => Cell>([
  ["nulls", (cell) => cell === "" ? null : cell],
  ["presence", (cell) => cell === null ? null : 1],
]);

export const keepsNulls = (mode: string | null) => WITH_NULLS.has(mode);

/** @param readings every reading of the state, sorted by series and time */
export function asRuns(readings: QueryResult, query: TableQuery, mode: string | null): QueryResult {
  return {
    ...readings,
    columns: [...readings.columns, "_last_ms", "_silent_after_ms"],
    batches: runsIn(readings.batches, query, WITH_NULLS.get(mode)),
  };
}

async function* runsIn(
  batches: AsyncIterable<readonly AnswerRow[]>,
  { from = -Infinity, limit }: TableQuery,
  stateOf = (cell: Cell) => cell,
): AsyncIterable<readonly AnswerRow[]> {
  let series: { readonly group: Cell[]; runs: StateRuns<Cell> } | undefined;
  const rowsOfSeries = () =>
    series?.runs.runs().map(({ from, state, lastAt, silentAfterMs }): AnswerRow => [
      from,
      ...series!.group,
      state,
      lastAt,
      // A device that has no value has nothing to repeat.
      state === null ? 0 : silentAfterMs,
    ]) ?? [];
  for await (const rows of batches) {
    for (const row of rows) {
      const group = row.slice(1, -1);
      if (series === undefined || compareGroups(series.group, group) !== 0) {
        yield rowsOfSeries();
        series = { group, runs: new StateRuns(limit) };
      } else if (row[0] < from) series.runs = new StateRuns(limit);
      series.runs.add(row[0], stateOf(row.at(-1)!));
    }
  }
  yield rowsOfSeries();
}
