/**
 * Ranks a sender's readings by what their messages say they are, before `order.ts` looks at times.
 *
 * - A Will outranks what arrived before it, and any live reading after it outranks the Will.
 * - Data that a DDEATH has overtaken was sent before it, and so is no live reading.
 * - A birth has the sender's present value whatever its time is, but does not make its other messages
 *   older ones. Their times may come from another clock, and the history of an outage follows it.
 */
import { FIRST_VALID_TIME } from "../storage/tables/times.ts";
import type { ReadingValue } from "./conditions.ts";
import type { CountedReading } from "./pace.ts";
import type { DeviceReading } from "./readings.ts";

type RankedReading =
  & CountedReading
  & Pick<DeviceReading, "value" | "isHistorical" | "role" | "birthId">;

/** What a sender's next reading is compared with. */
export interface SenderState {
  time: number;
  measuredAt?: number;
  birthId?: string;
  /** True if the last reading that has counted is a Will. */
  isDead?: boolean;
  /** The value of the last data, which births and Wills do not change. */
  dataValue?: ReadingValue;
  /** The last birth, until a reading that was measured after it counts. */
  birth?: {
    readonly value: ReadingValue | undefined;
    readonly measuredAt: number;
    /** The time of the last data before it, if that is valid and earlier than its own. */
    readonly lastDataAt: number | undefined;
    /** True while the history continues an alert from before the birth, which was told already. */
    readonly isTold: boolean;
  };
}

/**
 * Returns true if a reading is no news. A bridge may bring a retained birth again, the last data from
 * before a birth, or the data from before a death.
 */
export function isSuperseded(last: SenderState, reading: DeviceReading): boolean {
  const { birthId, birth, dataValue, isDead } = last;
  if (isDead && reading.isOvertaken) return true;
  if (reading.role === "birth") return birthId !== undefined && reading.birthId === birthId;
  return reading.role === undefined && birth?.lastDataAt !== undefined &&
    reading.measuredAt === birth.lastDataAt && reading.value === dataValue;
}

/** @param lastReceivedAt when the sender's previous row was received */
export function outranks(reading: DeviceReading, lastReceivedAt = Infinity): boolean {
  const { role, diedAt = -Infinity, receivedAt, isHistorical, isOvertaken } = reading;
  const isLive = !isHistorical && !isOvertaken;
  return role !== undefined || isLive && lastReceivedAt <= diedAt && diedAt <= receivedAt;
}

/** Returns the times by which `reading` is no older one. */
export function yieldingTo(last: CountedReading, reading: CountedReading): CountedReading {
  const measuredAt = last.measuredAt && Math.min(last.measuredAt, reading.measuredAt ?? Infinity);
  return { time: Math.min(last.time, reading.time), measuredAt };
}

export function isBeforeBirth({ birth }: SenderState, reading: RankedReading): boolean {
  return birth !== undefined && reading.isHistorical === true &&
    (reading.measuredAt ?? reading.time) < birth.measuredAt;
}

/**
 * Changes a sender's state when a reading has counted.
 * @param holds whether the reading meets the condition
 * @param held whether the condition held before it
 */
export function advanceSender(
  sender: SenderState,
  reading: RankedReading,
  holds: boolean,
  held: boolean,
): void {
  const { role, value, time, measuredAt } = reading;
  sender.isDead = role === "will" || undefined;
  if (role === "will") {
    sender.time = 0;
    sender.birth = undefined;
  } else if (role === "birth") {
    const times = yieldingTo(sender, reading);
    const isDistinct = times.measuredAt! >= FIRST_VALID_TIME && times.measuredAt !== measuredAt;
    const lastDataAt = isDistinct ? times.measuredAt : undefined;
    const birth = { value, measuredAt: measuredAt ?? time, lastDataAt, isTold: held };
    Object.assign(sender, times, { birthId: reading.birthId, birth });
  } else {
    const before = isBeforeBirth(sender, reading) ? sender.birth : undefined;
    sender.birth = before && { ...before, isTold: before.isTold && holds };
    sender.time = time;
    sender.measuredAt = measuredAt;
    sender.dataValue = value;
  }
}
