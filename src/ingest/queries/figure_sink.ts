import { type Buckets, EARLIEST, LATEST } from "../../platform/time/buckets.ts";
import type { Cell, ScannedRow } from "../../storage/contract/ingest.ts";
import { type FigureLayout, readFigures } from "../../storage/tables/figures.ts";
import type { Aggregates } from "./collectors.ts";
import type { CoarserReadings, Increases, SpanReader } from "./increases.ts";
import type { RollupDays } from "./rollup_days.ts";

/** Returns the cells of a scanned row's first `length` columns, which are those to group by. */
export function groupOf(row: ScannedRow, length: number): Cell[] {
  return length === 1 ? [row[2]] : row.slice(2, 2 + length);
}

/** What a sink fills besides the aggregates. */
interface SinkOutputs {
  /** Gets the time of each value's oldest figure. */
  readonly oldest?: number[];
  /** Gets the readings too. The rows then begin with its columns. */
  readonly increases?: Increases;
  readonly days?: RollupDays;
}

/** Adds what one table or rollup has of a query's values to the query's aggregates. */
export class FigureSink {
  readonly increases: Increases | undefined;
  readonly #wantsAll: boolean;
  /** The index of the first value in a scanned row. */
  readonly #start: number;

  /**
   * @param grouped the number of columns to group by
   * @param wanted says for each value of the query whether this sink takes it
   */
  constructor(
    private readonly aggregates: Aggregates,
    private readonly buckets: Buckets,
    private readonly grouped: number,
    readonly wanted: readonly boolean[],
    private readonly outputs: SinkOutputs,
  ) {
    this.increases = outputs.increases;
    this.#start = 2 + (this.increases?.columns.length ?? grouped);
    this.#wantsAll = !wanted.includes(false);
  }

  only(takes: (value: number) => boolean): FigureSink {
    const wanted = this.wanted.map((is, i) => is && takes(i));
    const { aggregates, buckets, grouped, outputs } = this;
    return new FigureSink(aggregates, buckets, grouped, wanted, outputs);
  }

  /** Takes a row of the table, which has all values of the query. */
  readonly addRow = (row: ScannedRow): void => {
    const { grouped, wanted, outputs: { oldest, days } } = this;
    const at = row[1];
    const start = this.#start;
    if (at < EARLIEST || at >= LATEST) return;
    const cells = this.#wantsAll ? row : row.map((cell, i) => wanted[i - start] ? cell : null);
    const { tally } = this.aggregates;
    tally.addRow(groupOf(row, grouped), this.buckets.start(at), row[0], at, cells, start);
    this.increases?.addRow(row, wanted);
    for (let i = 0; oldest !== undefined && i < oldest.length; i++) {
      if (at < oldest[i] && cells[start + i] !== null) oldest[i] = at;
    }
    for (let i = 0; days !== undefined && i < wanted.length; i++) {
      if (Number.isFinite(Number(cells[start + i] ?? NaN))) days.add(i, at, 1, 0);
    }
  };

  /**
   * Takes a row of a rollup, which has only the wanted values. Returns false if its bucket, which
   * lasts until `end`, does not lie within one bucket of the query.
   */
  addFigures(row: ScannedRow, layout: FigureLayout, end: number): boolean {
    const { buckets, grouped, outputs: { oldest, days } } = this;
    const bucket = buckets.start(row[1]);
    if (bucket !== buckets.start(end - 1)) return false;
    const figures = this.#figuresOf(row, layout);
    this.increases?.addFigures(row, figures);
    if (days) figures.forEach((each, i) => each && days.add(i, row[1], each.count, 1));
    oldest?.forEach((at, i) => oldest[i] = Math.min(at, figures[i]?.first_at ?? at));
    this.aggregates.tally.addFigures({ group: groupOf(row, grouped), bucket, figures });
    return true;
  }

  /** Takes a row of the table from outside the range, which only an increase needs. */
  readonly addNeighbour = (row: ScannedRow): void => this.increases?.addRow(row, this.wanted);

  /** Does the same for a row of a rollup. */
  addNeighbourFigures(row: ScannedRow, layout: FigureLayout): void {
    this.increases?.addFigures(row, this.#figuresOf(row, layout));
  }

  /** Counts the increases. Call it after all rows of the range. */
  async finish(
    read: SpanReader,
    makeRoom: () => Promise<unknown>,
    coarser?: CoarserReadings,
  ): Promise<void> {
    const { aggregates, buckets, grouped, wanted } = this;
    await this.increases?.finish(
      read,
      (device, value, figure, at, use) => {
        const group = device.slice(0, grouped);
        aggregates.tally.addIncrease(group, buckets.start(at), value, wanted.length, figure, use);
      },
      makeRoom,
      coarser,
    );
  }

  #figuresOf(row: ScannedRow, layout: FigureLayout) {
    const read = readFigures(row, layout, this.#start);
    return this.#wantsAll ? read : this.wanted.map((is) => is ? read.shift() : undefined);
  }
}
