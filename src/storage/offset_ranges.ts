import type { Offset } from "./record.ts";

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

export function sizeOf(ranges: OffsetRanges): number {
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0);
}

export function subtract(ranges: OffsetRanges, removed: OffsetRanges): OffsetRanges {
  for (const [start, end] of removed) {
    ranges = ranges
      .flatMap(([from, to]) => [[from, Math.min(to, start)], [Math.max(from, end), to]] as const)
      .filter(([from, to]) => from < to);
  }
  return ranges;
}
