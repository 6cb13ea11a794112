import type { TopicRange } from "../../index/topic_ranges.ts";
import type { RangesAnswer, Sought, ValueScanStep } from "../messages.ts";
import type { ReadPool } from "../read_pool.ts";

/**
 * The number of rows that a scan of topics' latest messages reads first. Most scans need no more
 * rows. A longer scan looks up which topics it can skip, and then reads `LATER_ROWS` rows at a
 * time.
 */
const FIRST_ROWS = 256;
const LATER_ROWS = 1024;

/**
 * Scans a store that keeps the latest message of each topic, one step at a time. It asks the
 * database's write connection which topic ranges may contain wanted messages, and reads only those
 * ranges on a read connection. A failed read does not advance the scan.
 */
export class ValueWalk {
  /** The topic ranges to read next. */
  #ranges: readonly TopicRange[];
  /**
   * The part of the topic range that the scan has not examined yet. When the ranges in `#ranges`
   * are read, the scan asks the database which topics of this part it can skip.
   */
  #rest: TopicRange | undefined;
  #rows = FIRST_ROWS;

  /**
   * Starts a scan of the latest messages in the given topic ranges.
   * @param sought describes the wanted messages, so that ranges without any can be skipped. Pass
   *   undefined if nearly all messages are wanted.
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
