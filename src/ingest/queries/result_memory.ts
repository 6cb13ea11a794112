/** Limits the memory of query results, and moves a large result to a temporary file. */
import { memory } from "../../platform/memory/account.ts";
import type { Cell } from "../../storage/contract/ingest.ts";
import type { Charge, Collector } from "./collectors.ts";
import { QueryLimitExceeded } from "./query.ts";
import { blocksOf, type Entry, SortedRuns } from "./sorted_runs.ts";

/**
 * The largest query result that is kept in memory, measured in data points.
 *
 * A data point is one value in the result: 100 rows of 3 columns are 300 points. The aggregates of
 * one column for one time interval count together as one point. A text counts one extra point for
 * every 128 characters.
 */
const MOST_POINTS = 200_000;
const MOST_POINTS_OF_ALL = 600_000;
const CHARACTERS_OF_A_POINT = 128;

const POINTS_OF_A_RUN = 50_000;
/** During the merge of the sorted runs, this many points of each run are in memory. */
const POINTS_OF_A_BLOCK = 250;
/**
 * A query result with at most this many data points is never moved to a temporary file, even if the
 * process is short of memory.
 */
const FEWEST_POINTS = 10_000;
/** The estimate fits an aggregated value. A raw value takes less. */
const BYTES_OF_A_POINT = 300;
const MOST_FILE_BYTES = 1024 ** 3;
const ENTRIES_A_BATCH = 250;

/** The number of data points that all queries together hold in memory. */
export interface HeldPoints {
  points: number;
}

export function isCrowded({ points }: HeldPoints): boolean {
  return points > MOST_POINTS_OF_ALL;
}

/** Holds the result of one query while its rows are collected and sent to the client. */
export class ResultMemory<T, C extends Collector<T>> implements Disposable {
  readonly collector: C;
  readonly #runs: SortedRuns<T>;
  #points = 0;
  #entries = 0;
  /** The number of points at the last memory check. */
  #admitted = 0;
  readonly #unregister: () => void;

  constructor(
    kind: new (charge: Charge) => C,
    private readonly table: string,
    valuesOfARow: number,
    private readonly held: HeldPoints,
    folder: string | undefined,
  ) {
    this.collector = new kind((cells, values = valuesOfARow) => this.#charge(cells, values));
    this.#runs = new SortedRuns(folder);
    this.#unregister = memory.add({
      name: "answers",
      measure: (report) =>
        report(this.#points * BYTES_OF_A_POINT + (this.collector.otherBytes ?? 0), "table", table),
    });
  }

  /** True if the result is in a temporary file. */
  get large(): boolean {
    return this.#runs.count > 0;
  }

  /**
   * Moves the collected rows to the temporary file if they take too much memory. Returns true if it
   * moved them. Call it after each batch of rows.
   * @throws QueryLimitExceeded, TemporaryFileFailure
   */
  async makeRoom(): Promise<boolean> {
    const crowded = isCrowded(this.held);
    const grown = (this.#points - this.#admitted) * BYTES_OF_A_POINT;
    this.#admitted = this.#points;
    const most = !memory.admits("answers", grown, "table", this.table) || memory.short
      ? FEWEST_POINTS
      : this.large || crowded
      ? POINTS_OF_A_RUN
      : MOST_POINTS;
    if (this.#points > most) {
      await this.#writeRun();
      return true;
    }
    // The margin gives the larger queries time to move their rows to a file.
    if (this.held.points <= MOST_POINTS_OF_ALL + POINTS_OF_A_RUN) return false;
    throw new QueryLimitExceeded(
      "room",
      "too many large answers are being made at once; ask again",
    );
  }

  /** Ends the collection of rows, and returns the result in sorted batches. */
  async finish(): Promise<AsyncIterable<Entry<T>[]> | Iterable<Entry<T>[]>> {
    const { collector } = this;
    if (!this.large) return blocksOf(collector.take(), ENTRIES_A_BATCH);
    await this.#writeRun();
    this.#hold(this.#runs.count * POINTS_OF_A_BLOCK);
    return this.#runs.merged(collector.combine);
  }

  [Symbol.dispose](): void {
    this.#hold(0);
    this.#unregister();
    this.#runs[Symbol.dispose]();
  }

  async #writeRun(): Promise<void> {
    const perBlock = Math.ceil(POINTS_OF_A_BLOCK * this.#entries / Math.max(this.#points, 1));
    await this.#runs.add(this.collector.take(), perBlock);
    this.#hold(0);
    this.#entries = this.#admitted = 0;
    if (this.#runs.bytes <= MOST_FILE_BYTES) return;
    throw new QueryLimitExceeded(
      "size",
      "the answer needs more than 1GiB of temporary disk space; " +
        "ask for a shorter span, fewer series, or wider buckets with every",
    );
  }

  #charge(cells: readonly Cell[], values: number): void {
    let points = values || 1;
    for (const cell of cells) {
      if (typeof cell === "string") points += Math.floor(cell.length / CHARACTERS_OF_A_POINT);
    }
    this.#entries++;
    this.#hold(this.#points + points);
  }

  #hold(points: number): void {
    this.held.points += points - this.#points;
    this.#points = points;
  }
}
