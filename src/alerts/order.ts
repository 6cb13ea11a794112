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
 *
 * `pace.ts` judges the pace, and `habit.ts` knows how long a current reading is awaited.
 */
import {
  isMixed,
  isRapidFall,
  rapidGapsAfter,
  type ReportingHabit,
  resumesUpload,
  rhythmAfter,
  WAIT_IF_MIXED,
  waitLeftMs,
} from "./habit.ts";
import { heldReadings, type HeldRun, withHeld } from "./held.ts";
import {
  arrivalOf,
  type ArrivedReading,
  type CountedReading,
  DELIVERY_MS,
  fitsFallenClock,
  isTooFast,
  MOST_DRIFT,
  type PaceBaseline,
  paceOf,
  passedMs,
  type ReadingArrival,
} from "./pace.ts";
import type { DeviceReading } from "./readings.ts";
import { firstRound, type LateStretch, staysBehind, stretched } from "./stretches.ts";

/** The end of one batch and the start of the next can keep pace by chance, but not this often. */
const STEPS_AFTER_UPLOAD = 3;

/** A fall that has had this many readings and then ends was a clock that has been set again. */
const READINGS_OF_A_TRUE_FALL = 100;

/** The older readings that have come since the last counted one. */
interface LateSeries extends PaceBaseline {
  readonly first: ArrivedReading;
  /** True if batches seem to be the device's way of reporting, and no upload. */
  readonly sendsBatches?: boolean;
  /** The number of deliveries since the anchor that have kept pace. */
  readonly steps: number;
  readonly stretch: LateStretch;
  /** All but the first, which may have been late before the clock fell. */
  readonly held: readonly HeldRun[];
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

type OrderWithSeries = Extract<ReadingOrder, { readonly series: LateSeries }>;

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
  if ("series" in order) return afterFurtherOlder(order, last, reading);
  return afterFirstOlder(order, reading);
}

function afterFirstOlder(order: ReadingOrder, reading: ArrivedReading): OrderStep {
  const series: LateSeries = {
    first: reading,
    last: reading,
    anchor: reading,
    delivery: reading,
    isBatch: false,
    steps: 0,
    stretch: firstRound(reading.time),
    held: [],
  };
  return stepTo(resumesUpload(order, reading) ? "upload" : "late", order, series);
}

function afterFurtherOlder(
  order: OrderWithSeries,
  last: CountedReading,
  reading: ArrivedReading,
): OrderStep {
  const before = order.series;
  const behindMs = last.time - reading.time;
  const pauseMs = passedMs(before.last, reading);
  const isSlow = (ended: LateStretch) => fitsFallenClock(ended, reading, behindMs);
  const series: LateSeries = {
    ...before,
    last: reading,
    stretch: stretched(before.stretch, reading.time, pauseMs, isSlow),
    held: withHeld(before.held, reading),
  };

  // These two show a fallen clock whatever the pace from one delivery to the next is.
  const isCurrentOverdue = passedMs(series.first, reading) >= WAIT_IF_MIXED.gaps * order.gapMs;
  if (staysBehind(series.stretch) && isCurrentOverdue) {
    return fallen(order, last, { ...series, sendsBatches: true });
  }
  if (order.state === "late" && isRapidFall(order, series.first, reading, behindMs)) {
    return fallen(order, last, series);
  }

  const deliveryMs = passedMs(before.delivery, reading);
  if (isTooFast(before.delivery, reading)) {
    const continuesBatch = pauseMs < DELIVERY_MS.pause && deliveryMs < DELIVERY_MS.longest;
    if (continuesBatch) return stepTo("upload", order, { ...series, isBatch: true });
    return stepTo("upload", order, withNewAnchor(withNewDelivery(series)));
  }
  const isSameDelivery = deliveryMs < DELIVERY_MS.pause;
  if (isSameDelivery) return { order: { ...order, series } };
  return afterNewDelivery(order, last, series);
}

/** @param grown `order.series` with the first reading of a new delivery as its last */
function afterNewDelivery(
  order: OrderWithSeries,
  last: CountedReading,
  grown: LateSeries,
): OrderStep {
  const reading = grown.last;
  const pace = paceOf(order.series, reading, last.time - reading.time);
  if (pace === "faster") return stepTo("upload", order, withNewAnchor(withNewDelivery(grown)));
  // Batches that come no faster than they were measured may be the device's way of reporting.
  const series = { ...withNewDelivery(grown), sendsBatches: grown.isBatch };
  switch (pace) {
    case "unclear":
      return { order: { ...order, series } };
    case "broken":
      return stepTo(order.state === "upload" ? "upload" : "late", order, withNewAnchor(series));
    case "kept":
      return afterKeptPace(order, last, { ...series, steps: series.steps + 1 });
  }
}

function afterKeptPace(
  order: OrderWithSeries,
  last: CountedReading,
  series: LateSeries,
): OrderStep {
  const mayBeChance = order.state === "upload" && series.steps < STEPS_AFTER_UPLOAD;
  if (mayBeChance) return { order: { ...order, series } };
  const leftMs = waitLeftMs(order, series);
  if (leftMs <= 0) return fallen(order, last, series);
  // Where stored readings are known to come, only a further reading shows that these are none.
  const dueAt = isMixed(order, series.first) ? Infinity : series.last.at + leftMs;
  return { order: { ...habitOf(order), state: "awaiting", series, dueAt } };
}

/** Makes the last reading the first of a delivery. */
function withNewDelivery(series: LateSeries): LateSeries {
  return { ...series, delivery: series.last, isBatch: false };
}

/** Measures the pace anew from the last reading. */
function withNewAnchor(series: LateSeries): LateSeries {
  return { ...series, anchor: series.last, steps: 0 };
}

function stepTo(state: "late" | "upload", from: ReadingOrder, series: LateSeries): OrderStep {
  return { order: { ...habitOf(from), state, series } };
}

/** Leaves out the fields that belong to a state. */
function habitOf(order: ReadingOrder): ReportingHabit {
  const { heard, gapMs, isSteady, rapidGaps, mixedAt, uploaded, startedAt } = order;
  return { heard, gapMs, isSteady, rapidGaps, mixedAt, uploaded, startedAt };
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
  // What was taken for a fall may have been stored readings, so its gaps say nothing of the device.
  const wasNoFall = order.state === "fallen" && doesFormerClockRunOn(order, last, reading);
  const { heard, gapMs, isSteady } = rhythmAfter(
    wasNoFall ? { heard: order.former.heard, gapMs: 0, isSteady: order.isSteady } : order,
    reading,
  );
  const followsSeveralOlder = "series" in order && order.series.first !== order.series.last;
  const current = {
    heard,
    gapMs,
    isSteady,
    rapidGaps: rapidGapsAfter(order, reading.time - last.time),
    mixedAt: wasNoFall || followsSeveralOlder ? reading.at : order.mixedAt,
    uploaded: order.state === "upload" ? interruptedUpload(order) : order.uploaded,
    state: "current",
  } as const;
  if (order.state !== "fallen" || reading.time >= order.former.time) return current;
  return { ...current, state: "fallen", former: order.former, readings: order.readings + 1 };
}

/** Returns true if a short fall ends with a jump back to the former clock, and not by catching up. */
function doesFormerClockRunOn(
  { former, readings, heard }: Extract<ReadingOrder, { readonly state: "fallen" }>,
  last: CountedReading,
  reading: ArrivedReading,
): boolean {
  return reading.time >= former.time && readings + 1 < READINGS_OF_A_TRUE_FALL &&
    isTooFast({ ...heard!, time: last.time }, reading);
}

function interruptedUpload({ series, uploaded }: OrderWithSeries): ReportingHabit["uploaded"] {
  const { time } = series.last;
  // A single reading covers no time, so the span of the upload's earlier part stays.
  const spanMs = Math.abs(time - series.first.time) || (uploaded?.spanMs ?? 0);
  return { time, spanMs };
}
