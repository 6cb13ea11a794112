import type { Offset } from "../record.ts";

/** A set of offsets, as sorted ranges that do not touch. `to` is exclusive. */
export type OffsetRanges = readonly (readonly [from: Offset, to: Offset])[];

export function inRanges(ranges: OffsetRanges, offset: Offset): boolean {
  return ranges.some(([from, to]) => from <= offset && offset < to);
}

/** The arguments may be unsorted, and may have empty ranges. */
export function unite(a: OffsetRanges, b: OffsetRanges): OffsetRanges {
  const united: [Offset, Offset][] = [];
  for (const [from, to] of [...a, ...b].sort((x, y) => x[0] - y[0])) {
    const last = united.at(-1);
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to);
    else if (from < to) united.push([from, to]);
  }
  return united;
}

export function rangesOf(records: readonly { readonly offset: Offset }[]): OffsetRanges {
  return unite(records.map(({ offset }) => [offset, offset + 1]), []);
}

export function within(ranges: OffsetRanges, start: Offset, end = Infinity): OffsetRanges {
  return ranges.map(([from, to]) => [Math.max(from, start), Math.min(to, end)] as const)
    .filter(([from, to]) => from < to);
}

export function sizeOf(ranges: OffsetRanges): number {
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0);
}

/** The arguments may be unsorted, and may have empty ranges. */
export function subtract(ranges: OffsetRanges, removed: OffsetRanges): OffsetRanges {
  const cuts = unite(removed, []);
  const rest: [Offset, Offset][] = [];
  let at = 0;
  for (let [from, to] of unite(ranges, [])) {
    for (; at < cuts.length && cuts[at][0] < to; at++) {
      const [start, end] = cuts[at];
      if (from < start) rest.push([from, start]);
      from = Math.max(from, end);
      // The next range may begin within this cut.
      if (end > to) break;
    }
    if (from < to) rest.push([from, to]);
  }
  return rest;
}
