import type { TopicRange } from "../../index/topic_ranges.ts";
import type { RangesAnswer, Sought, ValueScanStep } from "../requests/messages.ts";
import type { ReadPool } from "../requests/read_pool.ts";

/**
 * The number of rows in the first read of a scan. Most scans end after this first read. A longer
 * scan looks up which topics it can skip, and then reads `LATER_ROWS` rows at a time.
 */
const FIRST_ROWS = 256;
const LATER_ROWS = 1024;

/**
 * Scans a store that keeps the latest message of each topic, one step at a time. A failed read does
 * not advance the scan. An index shows which ranges of topic names may contain matching messages.
 * Only the database's write connection has that index, so the scan asks the write connection for
 * the ranges. It then reads those ranges on a read connection. While the write connection is held
 * up, the scan goes on without the index.
 */
export class ValueWalk {
  #ranges: readonly TopicRange[];
  /** The topics after `#ranges`. Only the parts that may contain matching messages are read. */
  #rest: TopicRange | undefined;
  #rows = FIRST_ROWS;

  /** `sought` is used to skip topics. Pass undefined if nearly all messages are wanted. */
  constructor(
    private readonly reads: ReadPool,
    private readonly store: number,
    ranges: readonly TopicRange[],
    private readonly sought: Sought | undefined,
  ) {
    this.#ranges = ranges;
  }

  /** Returns undefined at the end. */
  async step<Answer extends { readonly left: readonly TopicRange[] }>(
    read: (step: ValueScanStep) => Promise<Answer>,
  ): Promise<Answer | undefined> {
    const { store, sought } = this;
    while (this.#ranges.length === 0) {
      if (this.#rest === undefined || sought === undefined) return undefined;
      const range = this.#rest;
      const ask = { op: "valueRanges", store, range, sought } as const;
      // A subscriber must not wait for other clients' writes. A deletion needs the writer anyway.
      const found: RangesAnswer | undefined = "filter" in sought
        ? await this.reads.askWriterUnlessBusy(ask)
        : await this.reads.askWriter(ask);
      this.#ranges = found?.ranges ?? [range];
      this.#rest = found?.rest;
      if (found === undefined) this.#rows = FIRST_ROWS;
    }
    const answer = await read({ store, ranges: this.#ranges, rows: this.#rows });
    const left = [...answer.left];
    if (this.#rows === FIRST_ROWS && sought !== undefined) this.#rest = left.pop();
    this.#ranges = left;
    this.#rows = LATER_ROWS;
    return answer;
  }
}
