/**
 * Ranks a sender's readings by what their messages say they are, before `order.ts` looks at times.
 *
 * - A Will outranks what arrived before it, and any live reading after it outranks the Will.
 * - A birth has the sender's present value, but does not make its other messages older ones. Their
 *   times may come from another clock, and the history of an outage follows it.
 */
import type { ReadingValue } from "./conditions.ts";
import type { CountedReading } from "./order.ts";
import type { DeviceReading } from "./readings.ts";

type RankedReading = CountedReading & Pick<DeviceReading, "value" | "isHistorical" | "role">;

/** What a sender's next reading is compared with. */
export interface SenderStanding extends CountedReading {
  /** The last birth, until a reading that was measured after it counts. */
  readonly birth?: {
    readonly value: ReadingValue | undefined;
    readonly measuredAt: number;
    /** True while the history continues an alert from before the birth, which was told already. */
    readonly isTold: boolean;
  };
}

/** @param lastReceivedAt when the sender's previous row was received */
export function outranks(reading: DeviceReading, lastReceivedAt = Infinity): boolean {
  const { role, diedAt = -Infinity, receivedAt, isHistorical } = reading;
  return role === "will" || !isHistorical && lastReceivedAt <= diedAt && diedAt <= receivedAt;
}

/** Returns a standing by which `reading` is no older one. */
export function yieldingTo(last: SenderStanding, reading: CountedReading): SenderStanding {
  const measuredAt = last.measuredAt && Math.min(last.measuredAt, reading.measuredAt ?? Infinity);
  return { time: Math.min(last.time, reading.time), measuredAt };
}

export function isBeforeBirth({ birth }: SenderStanding, reading: RankedReading): boolean {
  return birth !== undefined && reading.isHistorical === true &&
    (reading.measuredAt ?? reading.time) < birth.measuredAt;
}

/**
 * Returns the standing after a reading has counted.
 * @param holds whether the reading meets the condition
 * @param held whether the condition held before it
 */
export function standingAfter(
  last: SenderStanding,
  reading: RankedReading,
  holds: boolean,
  held: boolean,
): SenderStanding {
  const { role, value, time, measuredAt } = reading;
  if (role === "will") return { time: 0, measuredAt: last.measuredAt, birth: undefined };
  if (role === "birth") {
    const birth = { value, measuredAt: measuredAt ?? time, isTold: held };
    return { ...yieldingTo(last, reading), birth };
  }
  const birth = isBeforeBirth(last, reading) ? last.birth : undefined;
  return { time, measuredAt, birth: birth && { ...birth, isTold: birth.isTold && holds } };
}
