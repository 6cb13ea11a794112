// Weights a measurement by time. A reading holds until the next, unless its device seems dead.
import { weighted } from "../../src/storage/tables/held.ts";
import type { TimeSpan } from "./picture.ts";
import type { Trace, TracePoint } from "./traces.ts";

/**
 * A pause is a gap if it is longer than an hour and than five usual pauses. The reading before a gap
 * holds only for those five, since an hour at a washer's peak would outweigh its whole cycle.
 */
const SHORTEST_GAP_MS = 3_600_000;
const USUAL_PAUSES = 5;
/** So many of a device's pauses are no longer than its usual one. */
const USUAL_SHARE = 0.9;

/** A healthy plug is silent for days at 0 W, so a value this near to zero holds through a gap. */
const REST_SHARE = 0.02;

/** A longer pause comes from a wrong clock, and no value holds in it. */
const LONGEST_PAUSE_MS = 400 * 86_400_000;

/** In a shorter bucket a lone reading is shown as it is, and not mixed with the one before it. */
const LONG_BUCKET_MS = 3_600_000;

export type HeldReading = Pick<TracePoint, "at" | "last">;

const firstOf = ({ at, firstAt = at }: TracePoint) => firstAt;
const lastOf = ({ at, lastAt = at }: Pick<TracePoint, "at" | "lastAt">) => lastAt;

function usualPause(points: readonly TracePoint[]): number {
  const pauses = points.flatMap((point, i) => [
    { ms: i > 0 ? firstOf(point) - lastOf(points[i - 1]) : 0, count: i > 0 ? 1 : 0 },
    { ms: (lastOf(point) - firstOf(point)) / (point.count - 1) || 0, count: point.count - 1 },
  ]).sort((a, b) => a.ms - b.ms);
  let left = USUAL_SHARE * pauses.reduce((sum, { count }) => sum + count, 0);
  return pauses.find(({ count }) => (left -= count) <= 0)?.ms ?? 0;
}

/** Returns true if the value from before the range would visibly change the trace or its mean. */
export function lacksStart({ points: [first] }: Trace, span: TimeSpan, bucketMs: number): boolean {
  return firstOf(first) - span.from > (span.to - span.from) / 200 ||
    bucketMs >= LONG_BUCKET_MS && firstOf(first) - first.start! > bucketMs / 20;
}

class Mean {
  value = 0;
  ms = 0;

  add(value: number, from: number, to: number): void {
    if (!(to > from)) return;
    this.value = weighted(value, to - from, this.value, this.ms);
    this.ms += to - from;
  }
}

/**
 * Gives each point the mean of its bucket, and the trace that of `span`. The times in which a
 * device seems dead, or has said that it has no number, count for neither.
 * @param trace its points have the mean from their first reading to their last as their value
 * @param before the last reading before the span
 */
export function withMeanOverTime(
  trace: Trace,
  span: TimeSpan,
  { bucketMs = 0, before, isEstimate }: {
    bucketMs?: number;
    before?: HeldReading;
    isEstimate?: boolean;
  } = {},
): Trace {
  const { points, gaps = [] } = trace;
  const holdMs = USUAL_PAUSES * usualPause(points);
  const peak = points.reduce((most, { min, max }) => Math.max(most, -min, max), 0);
  let gap = 0;
  const endOf = (point: HeldReading, next: TracePoint | undefined) => {
    const at = lastOf(point);
    while (gaps[gap]?.from < at) gap++;
    const end = Math.min(gaps[gap]?.from ?? Infinity, next ? firstOf(next) : Infinity, span.to);
    if (end - at > LONGEST_PAUSE_MS) return at;
    const isWhole = end - at <= SHORTEST_GAP_MS || Math.abs(point.last) <= REST_SHARE * peak;
    return isWhole ? end : Math.min(end, at + holdMs);
  };
  const whole = new Mean();
  let held = before && { value: before.last, to: endOf(before, points[0]) };
  if (held) whole.add(held.value, span.from, held.to);
  const shown = points.map((point, i): TracePoint => {
    const { at, start = at, value, last, count } = point;
    const own = new Mean();
    if (held) own.add(held.value, Math.max(start, i === 0 ? span.from : start), held.to);
    const to = endOf(point, points[i + 1]);
    held = { value: last, to };
    for (const [mean, end] of [[own, Math.min(to, start + bucketMs)], [whole, to]] as const) {
      mean.add(value, firstOf(point), lastOf(point));
      mean.add(last, lastOf(point), end);
    }
    if (count === 1 && bucketMs < LONG_BUCKET_MS) return point;
    const isNextEmpty = (points[i + 1]?.start ?? span.to) >= start + 1.5 * bucketMs;
    const isHeldOn = isNextEmpty && to > start + bucketMs;
    return { ...point, value: own.ms > 0 ? own.value : value, isHeldOn };
  });
  const count = points.reduce((sum, { count }) => sum + count, 0);
  const avg = whole.ms > 0 ? whole.value : points.at(-1)?.value;
  return { ...trace, points: shown, totals: { count, avg, ms: Math.max(1, whole.ms), isEstimate } };
}
