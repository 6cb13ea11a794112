import { type Buckets, EARLIEST, LATEST } from "../platform/time/buckets.ts";
import type { Cell, ScannedRow } from "../storage/ingest.ts";
import { readFigures } from "../storage/tables/figures.ts";
import type { Aggregates } from "./collectors.ts";

/** Returns the cells of a scanned row's first `length` columns, which are those to group by. */
export function groupOf(row: ScannedRow, length: number): Cell[] {
  return length === 1 ? [row[2]] : row.slice(2, 2 + length);
}

/** Adds what one table or rollup has of a query's values to the query's aggregates. */
export class FigureSink {
  readonly #wantsAll: boolean;

  /**
   * @param grouped the number of columns to group by
   * @param wanted says for each value of the query whether this sink takes it
   * @param oldest gets the time of each value's oldest figure
   */
  constructor(
    private readonly aggregates: Aggregates,
    private readonly buckets: Buckets,
    private readonly grouped: number,
    readonly wanted: readonly boolean[],
    private readonly oldest?: number[],
  ) {
    this.#wantsAll = !wanted.includes(false);
  }

  only(takes: (value: number) => boolean): FigureSink {
    const wanted = this.wanted.map((is, i) => is && takes(i));
    return new FigureSink(this.aggregates, this.buckets, this.grouped, wanted, this.oldest);
  }

  /** Takes a row of the table, which has all values of the query. */
  readonly addRow = (row: ScannedRow): void => {
    const { grouped, oldest, wanted } = this;
    const [at, start] = [row[1], 2 + grouped];
    if (at < EARLIEST || at >= LATEST) return;
    const cells = this.#wantsAll ? row : row.map((cell, i) => wanted[i - start] ? cell : null);
    const { tally } = this.aggregates;
    tally.addRow(groupOf(row, grouped), this.buckets.start(at), row[0], at, cells, start);
    for (let i = 0; oldest !== undefined && i < oldest.length; i++) {
      if (at < oldest[i] && cells[start + i] !== null) oldest[i] = at;
    }
  };

  /**
   * Takes a row of a rollup, which has only the wanted values. Returns false if its bucket, which
   * lasts until `end`, does not lie within one bucket of the query.
   */
  addFigures(row: ScannedRow, end: number): boolean {
    const { buckets, grouped, oldest } = this;
    const bucket = buckets.start(row[1]);
    if (bucket !== buckets.start(end - 1)) return false;
    const read = readFigures(row.slice(2 + grouped));
    const figures = this.#wantsAll ? read : this.wanted.map((is) => is ? read.shift() : undefined);
    oldest?.forEach((at, i) => oldest[i] = Math.min(at, figures[i]?.first_at ?? at));
    this.aggregates.tally.addFigures({ group: groupOf(row, grouped), bucket, figures });
    return true;
  }
}
