import type { Nanoseconds } from "../../platform/clock.ts";
import { Segment, segmentOf } from "../index/segment.ts";
import type { Offset } from "../record.ts";

/**
 * A function that iterates over the records of a log, starting at offset `from`. It passes each
 * record's offset, time and topic to the callback `visit`, until that returns false.
 */
export type HeadWalk = (
  from: Offset,
  visit: (offset: Offset, time: Nanoseconds, topic: string) => boolean,
) => void;

/**
 * An index for searching an in-memory message log by topic and time. The index is divided into
 * segments of consecutive records, and each segment is built on first use.
 */
export class LogIndex {
  readonly #known = new Map<number, { readonly segment: Segment; newest: Nanoseconds }>();

  constructor(private readonly walk: HeadWalk) {}

  /**
   * Returns one segment of the log's topic index. A segment lists the topics of the records in a
   * fixed range of offsets. Segments are filled on demand: this call first adds any missing records
   * before the offset `end`.
   * @return the segment, its newest timestamp, and in `read` the number of records that this call
   *   added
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
   * Deletes the index segments that are no longer needed after the records from offset `from` up to
   * `end` were removed. The segment that contains `end` is kept.
   */
  drop(from: Offset, end: Offset): void {
    for (let number = segmentOf(from); number < segmentOf(end); number++) {
      this.#known.delete(number);
    }
  }
}
