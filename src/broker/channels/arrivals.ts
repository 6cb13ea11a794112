import type { Offset } from "../../storage/record.ts";
import { EARLY_REPORTS, Watermark } from "../broadcast/watermark.ts";

/**
 * Tracks which commits of a `latest` channel have been reported, so that no value is sent after a
 * newer value of its topic even if reports arrive out of order. Topics are remembered only while an
 * earlier report is missing. A normal report therefore costs one comparison, and no subscriber
 * needs a table of all topics.
 */
export class Arrivals {
  readonly #reported: Watermark;
  #end: Offset;
  /**
   * For each topic, the highest offset that was reported while an earlier report was still missing.
   */
  readonly #newest = new Map<string, Offset>();

  /** `next` is the store's next offset before anything has been reported. */
  constructor(next: Offset) {
    this.#reported = new Watermark(next);
    this.#end = next;
  }

  /** The offset after the highest one that has been reported. */
  get end(): Offset {
    return this.#end;
  }

  /** True when `offset` was reported. */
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
