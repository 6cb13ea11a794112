// Weights a measurement by time. A reading holds until the next, unless its device seems dead.
import { weighted } from "../../src/storage/tables/held.ts";
import { extentOf } from "./outliers.ts";
import { firstOf, holdsIn, lastOf } from "./pauses.ts";
import type { TimeSpan } from "./picture.ts";
import type { Trace, TracePoint } from "./traces.ts";

/** In a shorter bucket a lone reading is shown as it is, and not mixed with the one before it. */
const LONG_BUCKET_MS = 3_600_000;

export type HeldReading = Pick<TracePoint, "at" | "last">;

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
  let gap = 0;
  const pauses = [...before ? [before] : [], ...points].map((reading, i) => {
    const [from, next] = [lastOf(reading), points.at(before ? i : i + 1)];
    while (gaps[gap]?.from < from) gap++;
    const to = Math.min(gaps[gap]?.from ?? Infinity, next ? firstOf(next) : Infinity, span.to);
    return { value: reading.last, from, to, next };
  });
  const holds = holdsIn(pauses, points, span.from).map((hold, i) => {
    const { value, from, next } = pauses[i];
    const end = Math.min(next ? firstOf(next) : Infinity, span.to);
    const gapMs = hold.isWrongClock ? 0 : Math.max(0, end - Math.max(hold.to, span.from));
    const silentMs = hold.isSilence ? Math.max(0, hold.to - Math.max(from, span.from)) : 0;
    // The line needs the width of a bucket to reach the next point.
    const levelTo = Math.min(hold.to, (next?.at ?? Infinity) - Math.max(1, bucketMs));
    // A sample that is about alone in its bucket says nothing of the next bucket.
    const isSpot = 2 * (hold.sampleMs ?? 0) >= bucketMs;
    return { value, to: hold.to, gapMs, silentMs, isSpot, levelTo, isLevel: hold.isLevel };
  });
  const earlier = before && holds.shift();
  // A lone reading before a gap has no time, and the earlier value must not be the whole mean.
  const hasTime = holds.some(({ to }, i) => to > firstOf(points[i]));
  const opening = hasTime ? earlier : undefined;
  const whole = new Mean();
  if (opening) whole.add(opening.value, span.from, opening.to);
  const shown = points.map((point, i): TracePoint => {
    const { at, start = at, value, last, count } = point;
    const [held, { to, levelTo, isLevel }] = [holds[i - 1] ?? opening, holds[i]];
    const own = new Mean();
    if (held && !held.isSpot) {
      own.add(held.value, Math.max(start, i === 0 ? span.from : start), held.to);
    }
    for (const [mean, end] of [[own, Math.min(to, start + bucketMs)], [whole, to]] as const) {
      mean.add(value, firstOf(point), lastOf(point));
      mean.add(last, lastOf(point), end);
    }
    const isMixed = own.ms > 0 && (count > 1 || bucketMs >= LONG_BUCKET_MS);
    const heldUntil = isLevel && levelTo > at + bucketMs / 2 ? levelTo : undefined;
    return { ...point, value: isMixed ? own.value : value, heldUntil };
  });
  const count = points.reduce((sum, { count }) => sum + count, 0);
  const avg = whole.ms > 0 ? whole.value : points.at(-1)?.value;
  const gapMs = holds.reduce((sum, { gapMs }) => sum + gapMs, earlier?.gapMs ?? 0);
  const silentMs = holds.reduce((sum, { silentMs }) => sum + silentMs, opening?.silentMs ?? 0);
  // The plot must show what takes the mean beyond all of its readings.
  const { min, max } = extentOf(points);
  const isShown = opening?.isLevel || whole.value < min || whole.value > max;
  return {
    ...trace,
    points: shown,
    opening: opening && isShown && opening.levelTo > span.from
      ? { raw: opening.value, from: span.from, to: opening.levelTo }
      : undefined,
    totals: { count, avg, ms: Math.max(1, whole.ms), gapMs, silentMs, isEstimate },
  };
}
