/**
 * Decides which of a device's readings count for an alert on a value. One that is not older than the
 * last counted one always does. An older one is a stored reading, unless the clock has fallen back.
 *
 * ```
 * current --older--> late --keeps pace--> awaiting --no current one in time--> fallen
 *                     |                    ^    |
 *                   faster   keeps pace thrice  faster
 *                     +-------> upload ----+ <--+
 * ```
 *
 * A current reading leads back to `current` from every state, and an upload that goes on after it
 * is in `upload` at once. In `fallen`, the device's new clock is the current one. A reading that is
 * marked as historical is known to be stored, and changes no state. Older readings that stay behind
 * for minutes, as `stretches.ts` judges, lead to `fallen` from every state. On the way to `fallen`
 * they are held, and those of the new clock count when it is reached.
 */
import { heldReadings, type HeldRun, withHeld } from "./held.ts";
import type { DeviceReading } from "./readings.ts";
import { firstRound, type LateStretch, staysBehind, stretched } from "./stretches.ts";

/** A clock that falls back by less soon catches up by itself, unless it stands still. */
export const SMALL_FALL_MS = 60_000;

/** A clock that is this far behind has been reset, and may begin anew whenever its device wakes. */
export const RESET_MS = 365 * 86_400_000;

/** Readings that arrive closer together are one delivery, whose spacing says nothing of a clock. */
const DELIVERY_MS = { pause: 500, longest: 3_000 };

/** A network may delay one reading more than another by so much, and by this share of their gap. */
const JITTER = { ms: 250, share: 0.1 };

/** A clock without a crystal may gain this share. It takes minutes to tell that from a slow upload. */
const MOST_DRIFT = 0.25;

/** The end of one batch and the start of the next can keep pace by chance, but not this often. */
const STEPS_AFTER_UPLOAD = 3;

/** How many of its usual gaps a current reading is awaited, and how long at most. */
const WAIT = { gaps: 1.5, longestMs: 60_000 };

/** The same for a device that has sent stored readings between current ones within `longestMs`. */
const WAIT_IF_MIXED = { gaps: 2, longestMs: 600_000 };

/**
 * A device is steady if its last two gaps differ by no more than this share. Its next current reading
 * is awaited in full, so a device with a longer gap does not count as steady.
 */
const STEADY = { share: 0.25, longestGapMs: 1_000_000 };

/**
 * A device that measures several times a second would have sent a current reading between any two
 * older ones, so its second one decides. At such gaps the network's delays hide all but a much faster
 * pace. The habit outlasts some longer gaps, so that a pause does not end it.
 */
const RAPID = { gapMs: 500, outlastsGaps: 16, mostSpeedUp: 8 };

/** A fall that has had this many readings and then ends was a clock that has been set again. */
const READINGS_OF_A_TRUE_FALL = 100;

interface ReadingArrival {
  /** The running time. */
  readonly at: number;
  /** When a gateway received the reading, if it is no record that was sent before. */
  readonly origin?: number;
}

/** What is kept of the last reading that has counted. */
export type CountedReading = Pick<DeviceReading, "time" | "measuredAt">;

export interface ArrivedReading
  extends
    ReadingArrival,
    CountedReading,
    Pick<DeviceReading, "value" | "isHistorical" | "role" | "birthId"> {
  /** True if a bridge or a redelivery may have brought it before. */
  readonly mayBeResent?: boolean;
  /** True if it meets the rule's condition. */
  readonly holds?: boolean;
}

/** The older readings that have come since the last counted one. */
interface LateSeries {
  readonly first: ArrivedReading;
  readonly last: ArrivedReading;
  /** The reading from which the pace is measured. No later one is known to have come too fast. */
  readonly anchor: ArrivedReading;
  /** The first reading of the last delivery. */
  readonly delivery: ArrivedReading;
  /** True if the last delivery had readings that were measured apart. */
  readonly isBatch: boolean;
  /** True if batches seem to be the device's way of reporting, and no upload. */
  readonly sendsBatches?: boolean;
  /** The number of deliveries since the anchor that have kept pace. */
  readonly steps: number;
  readonly stretch: LateStretch;
  /** All but the first, which may have been late before the clock fell. */
  readonly held: readonly HeldRun[];
}

/** How a device's current readings come. */
interface ReportingHabit {
  /** The last delivery of current readings. */
  readonly heard?: ReadingArrival;
  readonly gapMs: number;
  readonly isSteady?: boolean;
  /** For how many more gaps above `RAPID.gapMs` the device counts as rapid. */
  readonly rapidGaps?: number;
  /** When a current reading last followed several older ones. */
  readonly mixedAt?: number;
  /** The last time of the upload that it interrupted, and how much time that upload covered. */
  readonly uploaded?: { readonly time: number; readonly spanMs: number };
  /** When the broker was started, if no current reading has come since. */
  readonly startedAt?: number;
}

export type ReadingOrder =
  & ReportingHabit
  & (
    | { readonly state: "current" }
    | { readonly state: "late" | "upload"; readonly series: LateSeries }
    | { readonly state: "awaiting"; readonly series: LateSeries; readonly dueAt: number }
    | {
      readonly state: "fallen";
      readonly former: { readonly time: number; readonly heard?: ReadingArrival };
      /** The number of readings that have counted since the fall. */
      readonly readings: number;
    }
  );

export interface OrderStep {
  readonly order: ReadingOrder;
  /** The reading that now counts, if there is one. */
  readonly counted?: ArrivedReading;
  /** If it counts only by the guess that the clock has fallen back, those that count before it. */
  readonly held?: readonly ArrivedReading[];
}

export const UNHEARD: ReadingOrder = { state: "current", gapMs: 0 };

export function isOlder(
  reading: Pick<DeviceReading, "time" | "measuredAt" | "isHistorical">,
  last: CountedReading,
): boolean {
  // The table may have no time column, or may not trust the sender's clock.
  return reading.time < last.time ||
    reading.isHistorical === true &&
      (reading.measuredAt ?? Infinity) < (last.measuredAt ?? last.time);
}

export function afterReading(
  order: ReadingOrder,
  last: CountedReading,
  reading: ArrivedReading,
): OrderStep {
  if (!isOlder(reading, last)) {
    return { order: afterCurrent(order, last, reading), counted: reading };
  }
  if (reading.isHistorical) return { order };
  const { heard, gapMs, isSteady, rapidGaps, mixedAt, uploaded, startedAt } = order;
  const habit = { heard, gapMs, isSteady, rapidGaps, mixedAt, uploaded, startedAt };
  const ends = { last: reading, delivery: reading, isBatch: false };
  if (!("series" in order)) {
    const stretch = firstRound(reading.time);
    const series = { ...ends, first: reading, anchor: reading, steps: 0, stretch, held: [] };
    const resumes = uploaded !== undefined && isMixed(habit, series) &&
      Math.abs(reading.time - uploaded.time) <= uploaded.spanMs;
    return { order: { ...habit, state: resumes ? "upload" : "late", series } };
  }
  const stretch = stretched(
    order.series.stretch,
    reading.time,
    passedMs(order.series.last, reading),
    (ended) => fitsFallenClock(ended, reading, last.time - reading.time),
  );
  const before = { ...order.series, stretch, held: withHeld(order.series.held, reading) };
  if (staysBehind(stretch) && passedMs(before.first, reading) >= WAIT_IF_MIXED.gaps * gapMs) {
    return fallen(habit, last, { ...before, last: reading, sendsBatches: true });
  }
  if (order.state === "late" && isRapidFall(habit, before, reading, last.time - reading.time)) {
    return fallen(habit, last, { ...before, last: reading });
  }
  const upload = (series: LateSeries): OrderStep => (
    { order: { ...habit, state: "upload", series } }
  );
  const isFast = isTooFast(before.delivery, reading);
  const sinceMs = passedMs(before.delivery, reading);
  const goesOn = passedMs(before.last, reading) < DELIVERY_MS.pause &&
    sinceMs < DELIVERY_MS.longest;
  if (isFast && goesOn) return upload({ ...before, last: reading, isBatch: true });
  if (isFast) return upload({ ...before, ...ends, anchor: reading, steps: 0 });
  if (sinceMs < DELIVERY_MS.pause) {
    return { order: { ...order, series: { ...before, last: reading } } };
  }

  const pace = paceOf(before, reading, last.time - reading.time);
  if (pace === "faster") return upload({ ...before, ...ends, anchor: reading, steps: 0 });
  const steps = before.steps + Number(pace === "kept");
  const series = { ...before, ...ends, steps, sendsBatches: before.isBatch };
  if (pace === "broken") {
    const state = order.state === "upload" ? "upload" : "late";
    return { order: { ...habit, state, series: { ...series, anchor: reading, steps: 0 } } };
  }
  if (pace === "unclear" || order.state === "upload" && series.steps < STEPS_AFTER_UPLOAD) {
    return { order: { ...order, series } };
  }
  const leftMs = waitLeftMs(habit, series);
  if (leftMs <= 0) return fallen(habit, last, series);
  // Where stored readings are known to come, only a further reading shows that these are none.
  const dueAt = isMixed(habit, series) ? Infinity : reading.at + leftMs;
  return { order: { ...habit, state: "awaiting", series, dueAt } };
}

function isRapidFall(
  habit: ReportingHabit,
  series: LateSeries,
  reading: ArrivedReading,
  behindMs: number,
): boolean {
  const { first } = series;
  if (!habit.rapidGaps || reading.mayBeResent || behindMs < SMALL_FALL_MS) return false;
  const measuredMs = reading.time - first.time;
  return !isMixed(habit, series) && measuredMs > 0 &&
    measuredMs <= RAPID.mostSpeedUp * passedMs(first, reading) &&
    measuredMs - passedMs(first, reading) < RAPID.gapMs;
}

/** Judges a stretch that has ended before `reading`. */
function fitsFallenClock(
  { from, to, earliest, latest, lastedMs }: LateStretch,
  reading: ArrivedReading,
  behindMs: number,
): boolean {
  const [spanMs, measuredMs] = [latest - earliest, to - from];
  if (spanMs > (1 + MOST_DRIFT) * lastedMs || measuredMs < -lastedMs / 2) return false;
  if (!reading.mayBeResent || behindMs > RESET_MS) return true;
  // A link that keeps breaking repeats one record, or gets on slowly with many.
  return measuredMs >= 0.75 * lastedMs || spanMs > 0 && spanMs < SMALL_FALL_MS;
}

function isMixed({ mixedAt = -Infinity }: ReportingHabit, { first }: LateSeries): boolean {
  return first.at - mixedAt < WAIT_IF_MIXED.longestMs;
}

/** Returns how long after the last reading of a series a current one may still come. */
function waitLeftMs(habit: ReportingHabit, series: LateSeries): number {
  const { first, last } = series;
  const { heard = first, gapMs, isSteady, startedAt = -Infinity } = habit;
  const [{ gaps, longestMs }, from] = isMixed(habit, series)
    ? [WAIT_IF_MIXED, first]
    : [WAIT, heard];
  const waitMs = Math.min(gaps * gapMs, isSteady ? Infinity : longestMs);
  if (first.at < startedAt) {
    // Uploads seldom outlast a reconnect, so only a current reading that is due for sure is awaited.
    const dueMs = isSteady ? (1 + JITTER.share) * gapMs : 0;
    return (isMixed(habit, series) ? waitMs : dueMs) - passedMs(from, last);
  }
  return waitMs - Math.min(passedMs(from, last), last.at - startedAt);
}

/** No current reading could come while we were down, so a series that begins now gets a whole wait. */
export function afterStart(before: ReadingOrder, now: number): ReadingOrder {
  const order = { ...before, startedAt: now };
  if (order.state !== "awaiting") return order;
  const leftMs = waitLeftMs(order, order.series);
  return { ...order, dueAt: Math.max(order.dueAt, now + leftMs) };
}

/** Ends the wait for a current reading once its time is over. `now` is a running time. */
export function afterTime(order: ReadingOrder, last: CountedReading, now: number): OrderStep {
  const isOver = order.state === "awaiting" && now >= order.dueAt;
  return isOver ? fallen(order, last, order.series) : { order };
}

function fallen(
  { heard, gapMs, rapidGaps, mixedAt }: ReportingHabit,
  { time }: CountedReading,
  series: LateSeries,
): OrderStep {
  const counted = series.last;
  const habit = { heard: arrivalOf(counted), gapMs, rapidGaps, mixedAt };
  const order = { ...habit, state: "fallen", former: { time, heard }, readings: 1 } as const;
  // What the new clock cannot have measured since the last current reading was an upload.
  const isOfNewClock = (held: ArrivedReading) => {
    const earliest = series.sendsBatches ? heard ?? series.first : held;
    return !isTooFast({ ...earliest, time: held.time }, counted, MOST_DRIFT);
  };
  const held = heldReadings(series.held).filter((each) => each !== counted && isOfNewClock(each));
  return { order, counted, held };
}

/** Returns true while a current reading is awaited for a short time, and held ones say otherwise. */
export function isInDoubt(order: ReadingOrder, holds: boolean): boolean {
  return order.state === "awaiting" && order.dueAt < Infinity &&
    order.series.held.some(({ last }) => last.holds !== holds);
}

/** Returns for how long a device has sent only older readings, none of which has counted. */
export function ignoredForMs(order: ReadingOrder): number {
  return "series" in order ? passedMs(order.series.first, order.series.last) : 0;
}

function afterCurrent(
  order: ReadingOrder,
  last: CountedReading,
  reading: ArrivedReading,
): ReadingOrder {
  let { heard, gapMs, isSteady, rapidGaps, mixedAt, uploaded } = order;
  if (reading.time > last.time) {
    const isRapid = reading.time - last.time < RAPID.gapMs;
    rapidGaps = isRapid ? RAPID.outlastsGaps : Math.max(0, (rapidGaps ?? 0) - 1);
  }
  if (order.state === "upload") {
    const { first, last: { time } } = order.series;
    uploaded = { time, spanMs: Math.abs(time - first.time) || (uploaded?.spanMs ?? 0) };
  }
  if ("series" in order && order.series.first !== order.series.last) mixedAt = reading.at;
  const former = order.state === "fallen" ? order.former : undefined;
  const isBack = former !== undefined && reading.time >= former.time;
  const readings = order.state === "fallen" ? order.readings + 1 : 0;
  if (
    isBack && readings < READINGS_OF_A_TRUE_FALL &&
    isTooFast({ ...heard!, time: last.time }, reading)
  ) {
    // The former clock runs on, so what was taken for a fall may have been stored readings.
    [heard, gapMs, mixedAt] = [former.heard, 0, reading.at];
  }
  const sinceMs = heard && passedMs(heard, reading);
  if (sinceMs === undefined || sinceMs >= DELIVERY_MS.pause) {
    heard = arrivalOf(reading);
    isSteady = sinceMs !== undefined && sinceMs <= STEADY.longestGapMs &&
      Math.abs(sinceMs - (gapMs || sinceMs)) <= STEADY.share * sinceMs;
    gapMs = Math.max(sinceMs ?? 0, gapMs / 2);
  }
  const current = {
    heard,
    gapMs,
    isSteady,
    rapidGaps,
    mixedAt,
    uploaded,
    state: "current",
  } as const;
  return former === undefined || isBack
    ? current
    : { ...current, state: "fallen", former, readings };
}

/**
 * Judges the first reading of a delivery. The pace is `kept` if the series fits a clock that has
 * fallen back, and `broken` if it does not, although it is not too fast.
 */
function paceOf(
  { anchor, delivery, last, isBatch }: LateSeries,
  reading: ArrivedReading,
  behindMs: number,
): "faster" | "broken" | "unclear" | "kept" {
  if (isTooFast(anchor, reading)) return "faster";
  const [measuredMs, sinceMs] = [reading.time - anchor.time, passedMs(anchor, reading)];
  const isAhead = (from: ArrivedReading) =>
    Math.abs(reading.time - from.time) > (1 + JITTER.share) * passedMs(from, reading);
  if (isAhead(anchor) || isAhead(delivery)) return "unclear";
  if (measuredMs < -JITTER.share * sinceMs) return "broken";
  const hasLasted = sinceMs >= SMALL_FALL_MS;
  const afterMinute = hasLasted ? "kept" : "unclear";
  // A device that sleeps between its readings takes a little longer than its clock says.
  const runs = measuredMs >= Math.max(sinceMs / 2, 0.75 * sinceMs - 1_000);
  if (runs) return behindMs < SMALL_FALL_MS ? afterMinute : "kept";
  const stands = measuredMs <= JITTER.share * sinceMs;
  const beginsAnew = Math.abs(reading.time - delivery.time) < Math.abs(last.time - delivery.time);
  if (isBatch && !beginsAnew) return "broken";
  if (stands && behindMs > RESET_MS && !reading.mayBeResent) return "kept";
  const isRepeat = measuredMs === 0 && reading.value === anchor.value;
  // A clock that begins anew at each wake may show a little less than the time before.
  const fitsReplay = isRepeat || measuredMs > 0 || measuredMs <= -SMALL_FALL_MS;
  if (reading.mayBeResent && behindMs <= RESET_MS && fitsReplay) return "broken";
  if (isBatch) return "broken";
  return measuredMs === 0 && !isRepeat && behindMs >= SMALL_FALL_MS ? "kept" : afterMinute;
}

/** Returns true if two readings were measured further apart than they came, in either order. */
export function isTooFast(
  one: ArrivedReading,
  other: ArrivedReading,
  share = JITTER.share,
): boolean {
  const countsSeconds = one.time % 1_000 === 0 && other.time % 1_000 === 0;
  const mostMs = (1 + share) * passedMs(one, other) + (countsSeconds ? 1_000 : JITTER.ms);
  return Math.abs(other.time - one.time) > mostMs;
}

function passedMs(from: ReadingArrival, to: ReadingArrival): number {
  return Math.abs(from.origin && to.origin ? to.origin - from.origin : to.at - from.at);
}

function arrivalOf({ at, origin }: ReadingArrival): ReadingArrival {
  return { at, origin };
}
