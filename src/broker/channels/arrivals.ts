import type { Offset } from "../../storage/record.ts";
import { EARLY_REPORTS, Watermark } from "../broadcast/watermark.ts";

/**
 * Prevents a `latest` channel (a store of the newest value of each topic) from sending an old value
 * after a newer one. This could happen because storage can report its commits out of order.
 *
 * While the report of an earlier commit is missing, the class remembers the newest offset of each
 * changed topic. When no report is missing, it remembers no topics.
 */
export class Arrivals {
  readonly #reported: Watermark;
  #end: Offset;
  /**
   * The highest committed offset of each topic. Entries are added only while storage reports its
   * commits out of order.
   */
  readonly #newest = new Map<string, Offset>();

  /**
   * Starts tracking the commits of a channel. `next` is the offset that the next stored value will
   * get.
   */
  constructor(next: Offset) {
    this.#reported = new Watermark(next);
    this.#end = next;
  }

  /** The highest offset that storage has reported as committed, plus one. */
  get end(): Offset {
    return this.#end;
  }

  /** Returns true if the commit notification for `offset` has arrived. */
  has(offset: Offset): boolean {
    return this.#reported.has(offset);
  }

  /**
   * Records that the change at `offset` was committed. Returns false if a newer change of the same
   * topic has already been reported.
   */
  report(offset: Offset, topic: string): boolean {
    if (offset >= this.#end) this.#end = offset + 1;
    this.#reported.report(offset);
    const { next } = this.#reported;
    if (next === this.#end && this.#newest.size === 0) return true;
    const superseded = (this.#newest.get(topic) ?? 0) > offset;
    if (next === this.#end) this.#newest.clear();
    else if (!superseded) this.#newest.set(topic, offset);
    if (this.#newest.size > 2 * EARLY_REPORTS) {
      for (const [each, newest] of this.#newest) if (newest < next) this.#newest.delete(each);
    }
    return !superseded;
  }
}
