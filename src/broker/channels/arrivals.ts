import type { Offset } from "../../storage/record.ts";
import { EARLY_REPORTS, Watermark } from "../broadcast/watermark.ts";

/**
 * Tracks the commit notifications of a `latest` channel, which can arrive out of order. The purpose
 * is that an old value of a topic is never sent after a newer one. Topics are remembered only while
 * an earlier notification is missing. A notification that arrives in order therefore costs one
 * comparison, and no subscriber needs a table of all topics.
 */
export class Arrivals {
  readonly #reported: Watermark;
  #end: Offset;
  /**
   * For each topic, the highest offset whose commit notification arrived while an earlier
   * notification was still missing.
   */
  readonly #newest = new Map<string, Offset>();

  /** `next` is the offset that the channel's storage will give to the next value. */
  constructor(next: Offset) {
    this.#reported = new Watermark(next);
    this.#end = next;
  }

  /** The offset after the highest offset whose commit notification has arrived. */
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
