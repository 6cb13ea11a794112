/** Answers `changes` with `_runs`, which a timeline needs to show when a device was silent. */
import type { AnswerRow, QueryResult, TableQuery } from "../../ingest/queries/query.ts";
import { compareGroups } from "../../ingest/queries/tally.ts";
import type { Cell } from "../../storage/ingest.ts";
import { StateRuns } from "../topics/state_runs.ts";

/** @param readings every reading of the state, sorted by series and time */
export function asRuns(readings: QueryResult, query: TableQuery): QueryResult {
  return {
    ...readings,
    columns: [...readings.columns, "_last_ms", "_silent_after_ms"],
    batches: runsIn(readings.batches, query),
  };
}

async function* runsIn(
  batches: AsyncIterable<readonly AnswerRow[]>,
  { from = -Infinity, limit }: TableQuery,
): AsyncIterable<readonly AnswerRow[]> {
  let series: { readonly group: Cell[]; runs: StateRuns<Cell> } | undefined;
  const rowsOfSeries = () =>
    series?.runs.runs().map(({ from, state, lastAt, silentAfterMs }): AnswerRow => [
      from,
      ...series!.group,
      state,
      lastAt,
      silentAfterMs,
    ]) ?? [];
  for await (const rows of batches) {
    for (const row of rows) {
      const group = row.slice(1, -1);
      if (series === undefined || compareGroups(series.group, group) !== 0) {
        yield rowsOfSeries();
        series = { group, runs: new StateRuns(limit) };
      } else if (row[0] < from) series.runs = new StateRuns(limit);
      series.runs.add(row[0], row.at(-1)!);
    }
  }
  yield rowsOfSeries();
}
