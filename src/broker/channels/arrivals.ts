import type { Offset } from "../../storage/record.ts";
import { EARLY_REPORTS, Watermark } from "../broadcast/watermark.ts";

/**
 * Which changes of a `latest` channel the broker was told of. No value is sent after a newer one of its
 * topic whatever the order of the reports. Only while one is missing does anything have to be
 * remembered, so the usual report costs one comparison, and no view keeps a table of all topics.
 */
export class Arrivals {
  readonly #reported: Watermark;
  #end: Offset;
  /** The newest early report of a topic. */
  readonly #newest = new Map<string, Offset>();

  /** `next`: the store's next offset, before anything is reported. */
  constructor(next: Offset) {
    this.#reported = new Watermark(next);
    this.#end = next;
  }

  /** One past the highest offset reported. */
  get end(): Offset {
    return this.#end;
  }

  /** True when `offset` was reported. */
  has(offset: Offset): boolean {
    return this.#reported.has(offset);
  }

  /** False: a newer change of the same topic was reported before. */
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
