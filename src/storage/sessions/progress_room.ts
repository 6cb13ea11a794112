/** Fits a `FilterProgress` into the room that a stored position has for it. */
import { Buffer } from "node:buffer";
import { type OffsetRanges, within } from "../logs/offset_ranges.ts";
import type { Offset } from "../record.ts";
import { MOST_STRETCHES } from "./acknowledged_ranges.ts";
import type { FilterProgress, PassedRecords } from "./filter_progress.ts";

/** The room for filters. A restart may repeat the records of further ones. */
const FILTER_BYTES = 64 * 1024;

/** Half of this room is for records that were in flight, whose acknowledgements are noted in any case. */
const HAD_STRETCHES = 2 * MOST_STRETCHES;

interface WholeProgress {
  readonly starts: IteratorObject<readonly [filter: string, start: Offset]>;
  readonly passed: IteratorObject<PassedRecords>;
  readonly unacknowledged: ReadonlySet<Offset>;
  /** The records that are not sent again, whatever their topics. */
  readonly had: OffsetRanges;
}

/** What does not fit is left out in such a way that a restart repeats records, and skips none. */
export function fitProgress(whole: WholeProgress): { progress: FilterProgress; isCut: boolean } {
  const unacknowledged = [...whole.unacknowledged].sort((a, b) => a - b);
  const [sureBelow = Infinity] = unacknowledged.splice(MOST_STRETCHES);
  let room = FILTER_BYTES;
  const fitting = <T>(items: Iterable<T>) => {
    const taken: T[] = [];
    for (const item of items) {
      if ((room -= Buffer.byteLength(JSON.stringify(item))) < 0) break;
      taken.push(item);
    }
    return taken;
  };
  const starts = fitting(
    whole.starts.map(([filter, start]) => [filter, Math.min(start, sureBelow)] as const),
  );
  const passed = fitting(
    whole.passed.filter((each) => each.ranges[0][0] < sureBelow)
      .map((each) => ({ ...each, ranges: within(each.ranges, 0, sureBelow) })),
  );
  const had = within(whole.had.slice(0, HAD_STRETCHES), 0, sureBelow);
  const ranges = had.filter(([from, to]) => to > from + 1);
  if (ranges.length > 0) passed.push({ filter: "", ranges });
  // A single record takes half the room in this list, which must have none that is in flight.
  const acknowledged = had.filter(([from, to]) => to === from + 1).map(([from]) => from)
    .filter((offset) => !whole.unacknowledged.has(offset));
  return {
    progress: {
      ...starts.length > 0 && { starts },
      ...passed.length > 0 && { passed },
      ...unacknowledged.length > 0 && { unacknowledged },
      ...acknowledged.length > 0 && { acknowledged },
    },
    isCut: room < 0 || sureBelow < Infinity || whole.had.length > HAD_STRETCHES,
  };
}
