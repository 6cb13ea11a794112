// Judges the pauses between a measurement's readings: its value holds in some, and others are gaps.
import { LONGEST_HOLD_MS } from "../../src/storage/tables/held.ts";
import { FEWEST_POINTS, scaleOf } from "./outliers.ts";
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
/** Neither daylight nor a machine's run lasts as long as the first. A range may cut it to the second. */
const AROUND_THE_CLOCK = { wholeMs: 20 * HOUR_MS, cutMs: 6 * HOUR_MS, mostRestShare: 0.2 };
/** A sampled sensor goes on reporting within this share of its peak from its value in a silence. */
const LOW_SHARE = 0.1;
/** A hard-working fridge still rests for this share of its time. */
const BETWEEN_RUNS_SHARE = 0.125;
/** A machine that reports only while it works waits no longer than this for a delayed start. */
const LONGEST_DELAY_MS = 5 * HOUR_MS;
/** The pauses between bursts differ by less than `spread`. A pump may lose a share of its last messages. */
const BURSTS = { spread: 1.1, longestMs: HOUR_MS, lostShare: 0.1 };
/** A radio sensor repeats each reading within this time. */
const LONGEST_REPEAT_MS = 2_000;

/** A thermostat's schedule has no more different values. */
const MOST_SETTINGS = 4;

/** The time from a reading of `value` to the next point, or to the end of the plot. */
interface Pause {
  readonly value: number;
  readonly from: number;
  readonly to: number;
  readonly next?: TracePoint;
}

interface Hold {
  /** The value counts until this time. */
  readonly to: number;
  /** True if the device was silent because nothing changed, and not just between two samples. */
  readonly isLevel: boolean;
  /** The device's usual pause, if it is only waiting for its next sample. */
  readonly sampleMs?: number;
  /** True if the pause is far longer than usual, so that the device may also have been off the air. */
  readonly isSilence?: boolean;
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

/** Returns true if a few values take turns. A sampled sensor would send one of them twice in a row. */
function isSchedule(points: readonly TracePoint[]): boolean {
  const { size } = new Set(points.map(({ last }) => last));
  return size <= Math.min(MOST_SETTINGS, points.length / 2) &&
    points.every(({ min, max }, i) => min === max && min !== points[i - 1]?.last);
}

const sizeOf = ({ value, last }: TracePoint) => Math.max(Math.abs(value), Math.abs(last));

/** Returns for how long a device has kept to its usual pause, with values of no more than `size`. */
function sampledMs(points: readonly TracePoint[], usualMs: number, size: number): number {
  const isSmall = (point: TracePoint) => sizeOf(point) <= size;
  return points.reduce((sum, point, i) => {
    if (!isSmall(point)) return sum;
    const pauseMs = i > 0 && isSmall(points[i - 1]) ? firstOf(point) - lastOf(points[i - 1]) : 0;
    const withinMs = Math.min(lastOf(point) - firstOf(point), (point.count - 1) * usualMs);
    return sum + withinMs + (pauseMs <= USUAL_PAUSES * usualMs ? pauseMs : 0);
  }, 0);
}

/** Splits the points at the `long` pauses. */
function stretchesOf(points: readonly TracePoint[], long: readonly Pause[]): TracePoint[][] {
  const starts = new Set(long.map(({ next }) => next));
  let stretch = 0;
  return [...Map.groupBy(points, (point) => starts.has(point) ? ++stretch : stretch).values()];
}

/** Is like `sampledMs`, but counts only the time between two larger values. */
function sampledBetweenMs(points: readonly TracePoint[], usualMs: number, size: number): number {
  const isLarge = (point: TracePoint) => sizeOf(point) > size;
  return sampledMs(
    points.slice(points.findIndex(isLarge), points.findLastIndex(isLarge)),
    usualMs,
    size,
  );
}

function areEven(pauses: readonly Pause[]): boolean {
  const lengths = pauses.map(({ from, to }) => to - from).sort((a, b) => a - b);
  const quarter = Math.floor(lengths.length / 4);
  return lengths.length > 2 && lengths.at(-1 - quarter)! < BURSTS.spread * lengths[quarter];
}

/**
 * Returns how the value holds in each of a device's pauses.
 * @param start that of the plot's range
 */
export function holdsIn(
  pauses: readonly Pause[],
  points: readonly TracePoint[],
  start: number,
): Hold[] {
  const { usualMs, isEven } = rhythmOf(points);
  const isUnusual = ({ from, to }: Pause) => to - from > USUAL_PAUSES * usualMs;
  const isLong = (pause: Pause) => isUnusual(pause) && pause.to - pause.from > SHORTEST_GAP_MS;
  const ended = pauses.filter((pause) =>
    isLong(pause) && pause.to === (pause.next && firstOf(pause.next))
  );

  // A device rests near zero, and at a low standby from which it has been seen to come back.
  const opening = Math.abs(pauses.at(0)?.value ?? 0);
  const peak = points.reduce((most, { min, max }) => Math.max(most, -min, max), opening);
  const { extent } = scaleOf([{ points }]);
  const peakInScale = Math.max(-extent.min, extent.max, opening);
  const lowest = points.reduce((least, { min }) => Math.min(least, min), Infinity);
  const isNear = (value: number, level: number) => Math.abs(value - level) <= REST_SHARE * peak;
  const hasStandby = Math.abs(lowest) <= STANDBY_SHARE * peak &&
    ended.some(({ value }) => isNear(value, lowest));
  const hasRested = ended.some(({ value }) => isNear(value, 0));
  const rests = (value: number) =>
    Math.abs(value) <= (hasRested ? REST_SHARE * peak : OFF_SHARE * peakInScale) ||
    hasStandby && isNear(value, lowest);

  // A sensor that reports around the clock does not fall silent because its value is low.
  const stretches = stretchesOf(points, ended);
  const reportedMs = sampledMs(points, usualMs, Infinity);
  const stretchMs = reportedMs / stretches.length;
  const restedMs = ended.reduce(
    (sum, { value, from, to }) => sum + (rests(value) ? to - from : 0),
    0,
  );
  const isCut = points.length > 0 && !isLong({ value: 0, from: start, to: firstOf(points[0]) });
  const { wholeMs, cutMs, mostRestShare } = AROUND_THE_CLOCK;
  const isAroundTheClock = stretchMs > wholeMs ||
    reportedMs > (isCut ? cutMs : wholeMs) && restedMs < mostRestShare * reportedMs;
  const reportsLow = (value: number) =>
    sampledMs(points, usualMs, Math.abs(value) + LOW_SHARE * peakInScale) > HOUR_MS / 2;
  // Nor does one that goes on reporting between its runs, as a fridge's plug does, or idles for hours.
  const reportsRests = (value: number) =>
    stretches.reduce((sum, own) => sum + sampledBetweenMs(own, usualMs, 2 * Math.abs(value)), 0) >
    Math.max(HOUR_MS, BETWEEN_RUNS_SHARE * reportedMs);
  const reportsIdle = (value: number) =>
    stretches.some((own) => sampledMs(own, usualMs, 2 * Math.abs(value)) > LONGEST_DELAY_MS);
  const isSampled = (value: number) =>
    isEven && (isAroundTheClock && reportsLow(value) || reportsRests(value) || reportsIdle(value));

  // One silence that ends at rest may be a power cut. Several are the way in which the device runs,
  // and so is that of a device with hardly any readings.
  const runs = new Set(
    ended.filter(({ value, from, to, next }) =>
      !rests(value) && rests(next!.min) && to - from <= LONGEST_RUN_MS
    ),
  );
  const readings = points.reduce((sum, { count }) => sum + count, 0);
  const runsInSilence = runs.size > 1 || readings < FEWEST_POINTS;
  // If a device that sends in bursts rested only in its silences at zero, its mean would be zero.
  const others =
    ended.filter(({ value, next }) => !rests(value) && !(rests(next!.min) && rests(next!.max)))
      .length;
  const isPeriodic = stretchMs < BURSTS.longestMs && areEven(ended);
  // A pump on a timer also reports briefly at even times, but it reaches zero only as it stops.
  const passes = pauses.filter((pause) => !isUnusual(pause) && rests(pause.value)).length;
  const sendsBursts = others > Math.max(2, ended.length / 3) ||
    isPeriodic &&
      others > (passes > ended.length ? 0 : Math.max(2, BURSTS.lostShare * ended.length));
  // A timer switches at even times, so its pauses alone look like those of a sampled sensor.
  const switches = pauses.filter(({ value, next }) => next && rests(value) !== rests(next.last));
  const reportsChanges = !isEven || switches.length > points.length / 2 || isSchedule(points);

  return pauses.map((pause) => {
    const { value, from, to } = pause;
    if (to - from > LONGEST_HOLD_MS) return { to: from, isLevel: false, isWrongClock: true };
    const isSteady = isUnusual(pause) && rests(value) && !isSampled(value) ||
      runsInSilence && runs.has(pause);
    // The wait for the next burst would outweigh all bursts before it has become long.
    const awaitsBurst = isPeriodic && sendsBursts && !pause.next && isUnusual(pause);
    if (awaitsBurst || isLong(pause) && (sendsBursts || !isSteady)) {
      return { to: from + usualMs, isLevel: false };
    }
    const isLevel = isSteady || reportsChanges;
    return { to, isLevel, sampleMs: isLevel ? undefined : usualMs, isSilence: isUnusual(pause) };
  });
}
