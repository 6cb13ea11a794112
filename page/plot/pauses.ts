// Judges the pauses between a measurement's readings: its value holds in some, and others are gaps.
import type { TracePoint } from "./traces.ts";

const HOUR_MS = 3_600_000;

/**
 * A pause is long if it exceeds an hour and five usual pauses. The reading before a gap holds for
 * only one usual pause, since an hour at a washer's peak would outweigh its whole cycle.
 */
const SHORTEST_GAP_MS = HOUR_MS;
const USUAL_PAUSES = 5;
/** So many of a device's pauses are no longer than its usual one. */
const USUAL_SHARE = 0.9;

/** A healthy plug is silent for days at 0 W. Values that differ by this share of the peak are alike. */
const REST_SHARE = 0.02;
/** A thermometer passes near zero too, so a device that has never come back from there must be nearer. */
const OFF_SHARE = 0.01;
/** The lowest value may be a standby if it is no more than this share of the peak. */
const STANDBY_SHARE = 0.25;
/** A heater may run for so long without a report. */
const LONGEST_RUN_MS = 6 * HOUR_MS;

/** A sampled sensor's pauses differ by less than this factor, even if it loses some messages. */
const SAMPLED_SPREAD = 2.5;
/** A radio sensor repeats each reading within this time. */
const LONGEST_REPEAT_MS = 2_000;

/** A longer pause comes from a wrong clock. It is no gap, and no value holds in it. */
const LONGEST_PAUSE_MS = 400 * 24 * HOUR_MS;

/** The time from a reading of `value` to the next point, or to the end of the plot. */
export interface Pause {
  readonly value: number;
  readonly from: number;
  readonly to: number;
  readonly next?: TracePoint;
}

export interface Hold {
  /** The value counts until this time. */
  readonly to: number;
  /** True if the device was silent because nothing changed, and not just between two samples. */
  readonly isLevel: boolean;
  /** The device's usual pause, if it is only waiting for its next sample. */
  readonly sampleMs?: number;
  readonly isWrongClock?: boolean;
}

export const firstOf = ({ at, firstAt = at }: TracePoint) => firstAt;
export const lastOf = ({ at, lastAt = at }: Pick<TracePoint, "at" | "lastAt">) => lastAt;

/** Returns a device's usual pause, and whether its pauses are as even as a sampled sensor's. */
function rhythmOf(points: readonly TracePoint[]): { usualMs: number; isEven: boolean } {
  const all = points.flatMap((point, i) => [
    { ms: i > 0 ? firstOf(point) - lastOf(points[i - 1]) : 0, count: i > 0 ? 1 : 0 },
    { ms: (lastOf(point) - firstOf(point)) / (point.count - 1) || 0, count: point.count - 1 },
  ]).sort((a, b) => a.ms - b.ms);
  const quantile = (pauses: typeof all, share: number) => {
    let left = share * pauses.reduce((sum, { count }) => sum + count, 0);
    return pauses.find(({ count }) => (left -= count) <= 0)?.ms ?? 0;
  };
  const usualMs = quantile(all, USUAL_SHARE);
  const apart = all.filter(({ ms }) => ms >= Math.min(LONGEST_REPEAT_MS, usualMs / 10));
  return { usualMs, isEven: quantile(apart, 0.75) <= SAMPLED_SPREAD * quantile(apart, 0.25) };
}

/** Returns how the value holds in each of a device's pauses. */
export function holdsIn(pauses: readonly Pause[], points: readonly TracePoint[]): Hold[] {
  const { usualMs, isEven } = rhythmOf(points);
  const isUnusual = ({ from, to }: Pause) => to - from > USUAL_PAUSES * usualMs;
  const isLong = (pause: Pause) => isUnusual(pause) && pause.to - pause.from > SHORTEST_GAP_MS;
  const ended = pauses.filter((pause) =>
    isLong(pause) && pause.to === (pause.next && firstOf(pause.next))
  );

  // A device rests near zero, and at a low standby from which it has been seen to come back.
  const peak = points.reduce((most, { min, max }) => Math.max(most, -min, max), 0);
  const lowest = points.reduce((least, { min }) => Math.min(least, min), Infinity);
  const isNear = (value: number, level: number) => Math.abs(value - level) <= REST_SHARE * peak;
  const hasStandby = Math.abs(lowest) <= STANDBY_SHARE * peak &&
    ended.some(({ value }) => isNear(value, lowest));
  const hasRested = ended.some(({ value }) => isNear(value, 0));
  const rests = (value: number) =>
    Math.abs(value) <= (hasRested ? REST_SHARE : OFF_SHARE) * peak ||
    hasStandby && isNear(value, lowest);

  // One silence that ends at rest may be a power cut. Several are the way in which the device runs.
  const runs = new Set(
    ended.filter(({ value, from, to, next }) =>
      !rests(value) && rests(next!.min) && to - from <= LONGEST_RUN_MS
    ),
  );
  // If a device that sends in bursts rested only in its silences at zero, its mean would be zero.
  const others = ended.filter(({ value, next }) => !rests(value) && !rests(next!.min)).length;
  const sendsBursts = others > 2 && others > ended.length / 3;
  // A timer switches at even times, so its pauses alone look like those of a sampled sensor.
  const switches = pauses.filter(({ value, next }) => next && rests(value) !== rests(next.last));
  const reportsChanges = !isEven || switches.length > points.length / 2;

  return pauses.map((pause) => {
    const { value, from, to } = pause;
    if (to - from > LONGEST_PAUSE_MS) return { to: from, isLevel: false, isWrongClock: true };
    const isSteady = isUnusual(pause) && rests(value) || runs.size > 1 && runs.has(pause);
    if (isLong(pause) && (sendsBursts || !isSteady)) return { to: from + usualMs, isLevel: false };
    return isSteady || reportsChanges
      ? { to, isLevel: true }
      : { to, isLevel: false, sampleMs: usualMs };
  });
}
