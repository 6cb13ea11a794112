// Reads the times in which a topic of single values said that it had no number.
import { type Cells, type QueryAnswer, type SelectedTable, timeOf } from "../open_table.ts";
import { askInTime, withQuery } from "../state.ts";
import type { TimeSpan } from "./picture.ts";
import type { PlotRange } from "./plot.ts";
import { changesPlan } from "./series_plan.ts";
import type { Trace, TracePoint } from "./traces.ts";

/** No rollup has the gaps, so they are sought among so many of the newest readings. */
const MOST_READINGS = 20_000;

/** A row that was stored during one read is found by the next. */
const OVERLAP_MS = 60_000;

/** Returns undefined if even the last bucket has too many readings. */
function startOfSearch(points: readonly TracePoint[]): number | undefined {
  let readings = 0;
  const beyond = points.findLastIndex(({ count }) => (readings += count) > MOST_READINGS);
  return points.at(beyond + 1)?.at;
}

export class ValueGaps {
  #runs: readonly Cells[] = [];
  #readUpTo: number | undefined;

  constructor(private readonly table: SelectedTable, private readonly range: PlotRange) {}

  /** Later calls read only what has come since `now`. */
  async addedTo(trace: Trace, now: number): Promise<Trace> {
    const { table, range } = this;
    const values = table.single!.number;
    const { route, query } = changesPlan(table, range);
    const edge = Math.floor(now) - OVERLAP_MS;
    const from = this.#readUpTo ?? startOfSearch(trace.points) ?? edge;
    if (from < Number(query.to ?? Infinity)) {
      const { rows } = await askInTime<QueryAnswer>(
        withQuery(route, {
          ...table.selection,
          ...trace.rows,
          ...query,
          from,
          values,
          _runs: "presence",
        }),
      );
      this.#runs = [
        ...this.#runs.filter((row) => timeOf(row) < from),
        ...rows.filter((row) => timeOf(row) >= from),
      ].filter((row, i, all) => row[values] !== all[i - 1]?.[values]);
    }
    this.#readUpTo = edge;
    const gaps = this.#runs.flatMap((row, i, { [i + 1]: next }): TimeSpan[] =>
      row[values] === null ? [{ from: timeOf(row), to: next ? timeOf(next) : Infinity }] : []
    );
    return { ...trace, gaps };
  }
}
