import type { Position } from "../contract.ts";
import { subtract } from "../logs/offset_ranges.ts";
import type { Offset } from "../record.ts";
import type { FilterProgress } from "./filter_progress.ts";

/**
 * Cuts a position's `filterProgress` off at the end of its log. New records get the offsets of lost
 * ones, and would otherwise be skipped. Returns the same object if nothing lies beyond `next`.
 */
export function withProgressUpTo(position: Position, next: Offset): Position {
  const { filterProgress } = position;
  if (filterProgress === undefined) return position;
  const cut = cutOff(filterProgress, next);
  const isSame = JSON.stringify(cut) === JSON.stringify(filterProgress);
  return isSame ? position : { ...position, filterProgress: cut };
}

function cutOff(progress: FilterProgress, next: Offset): FilterProgress {
  const { beginnings, starts, passed, unacknowledged, acknowledged, reached } = progress;
  const exists = (offset: Offset) => offset < next;
  return {
    ...progress,
    ...beginnings && {
      beginnings: beginnings.map((each) => ({ ...each, offset: Math.min(each.offset, next) })),
    },
    ...starts && { starts: starts.map(([filter, start]) => [filter, Math.min(start, next)]) },
    ...passed && {
      passed: passed.map((each) =>
        each.ranges.every(([, to]) => to <= next)
          ? each
          : { ...each, ranges: subtract(each.ranges, [[next, Infinity]]) }
      ),
    },
    ...unacknowledged && { unacknowledged: unacknowledged.filter(exists) },
    ...acknowledged && { acknowledged: acknowledged.filter(exists) },
    ...reached !== undefined && { reached: Math.min(reached, next) },
  };
}
