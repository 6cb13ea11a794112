import { TemporaryFileFailure } from "../../platform/temporary_file.ts";
import { LATEST } from "../../platform/time/buckets.ts";
import type { RollupRow, RollupState } from "../../storage/contract/ingest.ts";
import {
  figureCells,
  type FigureLayout,
  layoutOf,
  merged,
  readFigures,
} from "../../storage/tables/figures.ts";
import { type Entry, SortedRuns } from "../queries/sorted_runs.ts";
import { Tally } from "../queries/tally.ts";
import { isCounted, type RollupSource } from "./source.ts";

/** Beyond this many rollup rows, the figures go to a temporary file. */
const MOST_IN_MEMORY = 20_000;
const ROWS_A_BLOCK = 100;

type FigureCells = (number | null)[];

/**
 * Computes the figures of the counted rows before `to` again, and yields them in parts. Each rollup
 * row is whole, so it can replace what is stored, and may be written again after a kill.
 *
 * The table is read once, whatever the order of its rows.
 */
export async function* wholeBuckets(
  source: RollupSource,
  { upTo, since }: RollupState,
  progress: (rows: number) => void,
  to = LATEST,
): AsyncIterable<RollupRow[]> {
  const layout = layoutOf(source.rollup.values, source.rollup.values);
  let first = Infinity;
  let last = -Infinity;
  try {
    using runs = new SortedRuns<FigureCells>(source.temporaryFolder);
    let tally = new Tally();
    let read = 0;
    for await (const rows of upTo === 0 ? [] : source.byId(0, upTo)) {
      for (const [id, , at, ...cells] of rows) {
        if (!isCounted(at, since) || at >= to) continue;
        first = Math.min(first, at);
        last = Math.max(last, at);
        source.add(tally, id, at, cells);
      }
      read += rows.length;
      progress(read);
      if (tally.size < MOST_IN_MEMORY || last < source.buckets.end(first)) continue;
      await runs.add(entriesOf(tally, layout), ROWS_A_BLOCK);
      tally = new Tally();
    }
    if (runs.count === 0) yield [...tally.rows()];
    else await runs.add(entriesOf(tally, layout), ROWS_A_BLOCK);
    for await (const entries of runs.merged((into, later) => combine(into, later, layout))) {
      yield entries.map(([group, bucket, , all]) => ({
        group,
        bucket,
        figures: readFigures(all, layout),
      }));
    }
  } catch (error) {
    if (!(error instanceof TemporaryFileFailure)) throw error;
    // Retention waits for the rollup, so it must fill without a file too, in shorter spans of time.
    const middle = source.buckets.end(Math.floor((first + source.buckets.start(last) - 1) / 2));
    yield* wholeBuckets(source, { upTo, since }, progress, middle);
    yield* wholeBuckets(source, { upTo, since: middle }, progress, to);
  }
}

function entriesOf(tally: Tally, layout: FigureLayout): Iterable<Entry<FigureCells>> {
  return tally.rows().map((
    { group, bucket, figures },
  ) => [group, bucket, 0, figureCells(figures, layout)]);
}

function combine(into: FigureCells, later: FigureCells, layout: FigureLayout): void {
  const others = readFigures(later, layout);
  const both = readFigures(into, layout).map((own, i) => merged(own, others[i]));
  Object.assign(into, figureCells(both, layout));
}
