import type { Nanoseconds } from "../../platform/clock.ts";
import { Segment, segmentOf } from "../index/segment.ts";
import type { Offset } from "../record.ts";

/**
 * Calls `visit` with the offset, time and topic of each record starting at `from`, until it returns
 * false.
 */
export type HeadWalk = (
  from: Offset,
  visit: (offset: Offset, time: Nanoseconds, topic: string) => boolean,
) => void;

/** The topic and time index of an in-memory log. Each segment is built on first use. */
export class LogIndex {
  readonly #known = new Map<number, { readonly segment: Segment; newest: Nanoseconds }>();

  constructor(private readonly walk: HeadWalk) {}

  /**
   * Returns a segment that covers all records below `end`, its newest timestamp, and the number of
   * records read to build it.
   */
  segment(number: number, end: Offset): { segment: Segment; newest: Nanoseconds; read: number } {
    const known = this.#known.get(number) ?? { segment: new Segment(number), newest: 0n };
    const { segment } = known;
    const read = Math.max(0, end - segment.end);
    if (read > 0) {
      this.#known.set(number, known);
      this.walk(segment.end, (offset, time, topic) => {
        if (offset >= end) return false;
        segment.add(offset, topic);
        if (time > known.newest) known.newest = time;
        return true;
      });
      segment.end = end;
    }
    return { segment, newest: known.newest, read };
  }

  /**
   * Deletes the segments from the one that contains `from` to the last one that is entirely below
   * `end`.
   */
  drop(from: Offset, end: Offset): void {
    for (let number = segmentOf(from); number < segmentOf(end); number++) {
      this.#known.delete(number);
    }
  }
}
