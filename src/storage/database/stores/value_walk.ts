import type { TopicRange } from "../../index/topic_ranges.ts";
import type { RangesAnswer, Sought, ValueScanStep } from "../messages.ts";
import type { ReadPool } from "../read_pool.ts";

/** Values of a range that a pass looks at. Most walks end with their first, and never ask the writer. */
const FIRST_ROWS = 256;
const LATER_ROWS = 1024;

/**
 * Where a walk over the values of a latest store stands. The writer knows which ranges can be left out,
 * and read workers read the others. After a read that failed, the walk stands where it stood.
 */
export class ValueWalk {
  /** To be read next. */
  #ranges: readonly TopicRange[];
  /** What comes after them, of which the writer was not asked yet. */
  #rest: TopicRange | undefined;
  #rows = FIRST_ROWS;

  /** @param sought undefined where nearly every value of the ranges is wanted */
  constructor(
    private readonly reads: ReadPool,
    private readonly store: number,
    ranges: readonly TopicRange[],
    private readonly sought: Sought | undefined,
  ) {
    this.#ranges = ranges;
  }

  /** The answer of the next pass; undefined at the end. */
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
