/**
 * Knows a clock that has restarted unset, as in the year 2000, by a single reading. `order.ts` needs
 * several to believe a fall, and a sensor may report only once.
 *
 * The readings keep their own times, so those of the unset clock can still be late or repeated.
 * Times before 1975 never come here, because `readings.ts` has replaced them by the time of receipt.
 */
import { FIRST_VALID_TIME } from "../storage/tables/times.ts";
import { DELIVERY_MS, isTooFast, MOST_DRIFT, RESET_MS } from "./pace.ts";
import type { DeviceReading } from "./readings.ts";

/** The years in which clocks restart lie before this. */
export const FIRST_SET_TIME = Date.UTC(2020, 0);

const DAY_MS = 86_400_000;

/** A device reports within this time after it has started. */
const STARTING_MS = 3_600_000;

/** A device that has set its clock and reported begins to upload its backlog within this time. */
const BACKLOG_MS = 60_000;

export interface DeviceClock {
  /** The time of the last counted reading. It is 0 after a Will. */
  time: number;
  /** The time of the last counted reading that did not come from an unset clock. */
  setTime?: number;
  /** It is present while the clock is unset. */
  reset?: {
    /** The time of its first reading. */
    readonly to: number;
    /** The time and the receipt from which its pace is measured. An upload moves them on. */
    readonly anchor: { readonly time: number; readonly at: number };
    /** True once a later reading has kept pace. The former clock's time then bars no live reading. */
    readonly isConfirmed?: boolean;
  };
  /** The latest early time that was resent. At a start, its row would look like a restart of the clock. */
  resentUpTo?: number;
  /** When the last reading that had a set clock and met the condition was first received. */
  metAt?: number;
}

type ClockReading = Pick<DeviceReading, "time" | "isHistorical" | "role">;

function isEarly(time: number): boolean {
  return time >= FIRST_VALID_TIME && time < FIRST_SET_TIME;
}

export function isUnset(clock: DeviceClock, time: number): boolean {
  return isEarly(time) && (clock.setTime ?? clock.time) - time > RESET_MS;
}

/** Returns true if the time shows that the clock has restarted since the last counted reading. */
function showsRestart(clock: DeviceClock, time: number): boolean {
  if (time >= clock.time || !isEarly(time)) return false;
  if (clock.time - time > RESET_MS) return true;
  if (clock.reset === undefined) return false;
  // A further restart leads to about the same time as the first. Other older readings are late.
  const { to } = clock.reset;
  return time >= to - to % DAY_MS && time <= to + STARTING_MS;
}

/** Call it for each reading that meets the condition, whether it counts or not. */
export function noteMet(clock: DeviceClock, { dated = 0 }: DeviceReading, heardAt: number): void {
  if (dated >= FIRST_SET_TIME) clock.metAt = heardAt;
}

/**
 * Returns true while an early time may come from before the clock was set. If the condition holds,
 * such a reading is an older one like any other, so that it does not end a real alert.
 */
export function expectsBacklog({ metAt, reset }: DeviceClock, heardAt: number): boolean {
  return metAt !== undefined && reset === undefined && Math.abs(heardAt - metAt) < BACKLOG_MS;
}

/**
 * Returns the time that a reading must have reached to be no older one.
 * @param mayBeOld true if a bridge sends the reading again, or if a backlog is expected
 * @param overtakenAt when a gateway received the last counted reading, if that was after this one
 */
export function leastTime(
  clock: DeviceClock,
  { time, isHistorical, role }: ClockReading,
  mayBeOld: boolean,
  overtakenAt = 0,
): number {
  const isStored = mayBeOld || isHistorical === true;
  if (!isStored && showsRestart(clock, time)) return 0;
  const { reset, setTime = 0 } = clock;
  if (reset === undefined || role !== undefined) return clock.time;
  const isOfUnsetClock = isUnset(clock, time) && !(isStored && time - clock.time > RESET_MS);
  if (isOfUnsetClock || reset.isConfirmed && !isStored && time !== setTime) return clock.time;
  return Math.max(setTime + 1, overtakenAt);
}

/**
 * Call it when a reading counts, before `time` changes.
 * @param heardAt when the reading was first received, in Unix milliseconds
 */
export function advanceClock(clock: DeviceClock, reading: ClockReading, heardAt: number): void {
  const isOfUnsetClock = isUnset(clock, reading.time);
  clock.setTime = isOfUnsetClock ? clock.setTime ?? clock.time : reading.time;
  // The time of a Will or a birth says nothing of the clock that dates the data.
  if (isOfUnsetClock && reading.role === undefined) {
    const arrived = { time: reading.time, at: heardAt };
    const reset = clock.reset ??= { to: reading.time, anchor: arrived };
    const measuredMs = reading.time - reset.anchor.time;
    const sinceMs = heardAt - reset.anchor.at;
    const runs = measuredMs > 0 && measuredMs <= (1 + MOST_DRIFT) * sinceMs;
    if (isTooFast(reset.anchor, arrived, MOST_DRIFT)) clock.reset = { ...reset, anchor: arrived };
    else if (runs || sinceMs >= DELIVERY_MS.pause) clock.reset = { ...reset, isConfirmed: true };
  } else if (clock.reset !== undefined) clock.reset = undefined;
}

/** Returns what `resentUpTo` is to be after a reading. Call it before `time` changes. */
export function resentUpToAfter(
  clock: DeviceClock,
  { time, isHistorical }: ClockReading,
  isResent: boolean,
  counts: boolean,
): number | undefined {
  // The first reading always counts, but the search of a start may yet show that it was old.
  const mayBeOld = clock.time === 0 ? isResent || isHistorical : isResent && !counts;
  if (mayBeOld && isEarly(time)) return Math.max(clock.resentUpTo ?? 0, time);
  return counts && !isResent ? undefined : clock.resentUpTo;
}

/** Judges the time of a stored row. One that is far earlier than the resent ones is of another clock. */
export function wasResent({ resentUpTo = 0 }: DeviceClock, time: number): boolean {
  return time <= resentUpTo && resentUpTo - time < RESET_MS;
}
