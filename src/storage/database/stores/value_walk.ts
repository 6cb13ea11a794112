import type { TopicRange } from "../../index/topic_ranges.ts";
import type { RangesAnswer, Sought, ValueScanStep } from "../messages.ts";
import type { ReadPool } from "../read_pool.ts";

/**
 * The number of rows in the first read of a scan. Each row is the latest message of one topic. Most
 * scans end after this first read. A longer scan looks up which topics it can skip, and then reads
 * `LATER_ROWS` rows at a time.
 */
const FIRST_ROWS = 256;
const LATER_ROWS = 1024;

/**
 * Scans a store that keeps the latest message of each topic, one step at a time. A failed read does
 * not advance the scan.
 *
 * The scan avoids reading every topic. An index shows which ranges of topic names may contain
 * matching messages. Only the database's write connection has that index, so the scan asks the
 * write connection for the ranges. It then reads those ranges on a read connection.
 */
export class ValueWalk {
  /** The topic ranges to read next. */
  #ranges: readonly TopicRange[];
  /**
   * The range of topic names that the scan will handle after it has finished `#ranges`.
   *
   * The scan does not read this whole range. It first asks the database which parts may contain
   * matching messages, and puts only those parts into `#ranges`.
   */
  #rest: TopicRange | undefined;
  #rows = FIRST_ROWS;

  /**
   * Starts a scan that reads the latest message of each topic in `ranges`.
   * @param sought the search criteria, such as a topic filter. The scan uses them to skip topics
   *   that cannot match. Pass undefined if nearly all messages are wanted.
   */
  constructor(
    private readonly reads: ReadPool,
    private readonly store: number,
    ranges: readonly TopicRange[],
    private readonly sought: Sought | undefined,
  ) {
    this.#ranges = ranges;
  }

  /** Runs the next step of the scan and returns its result. Returns undefined at the end. */
  async step<Answer extends { readonly left: readonly TopicRange[] }>(
    read: (step: ValueScanStep) => Promise<Answer>,
  ): Promise<Answer | undefined> {
    const { store, sought } = this;
    while (this.#ranges.length === 0) {
      if (this.#rest === undefined || sought === undefined) return undefined;
      const { ranges, rest }: RangesAnswer = await this.reads.askWriter({
        op: "valueRanges",
        store,
        range: this.#rest,
        sought,
      });
      this.#ranges = ranges;
      this.#rest = rest;
    }
    const answer = await read({ store, ranges: this.#ranges, rows: this.#rows });
    const left = [...answer.left];
    if (this.#rows === FIRST_ROWS && sought !== undefined) this.#rest = left.pop();
    this.#ranges = left;
    this.#rows = LATER_ROWS;
    return answer;
  }
}
