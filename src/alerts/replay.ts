/** Plays a device's stored rows through the order of readings, as if they had just arrived. */
import {
  afterReading,
  afterTime,
  isTooFast,
  type OrderStep,
  type ReadingOrder,
  UNHEARD,
} from "./order.ts";
import type { DeviceReading } from "./readings.ts";

/**
 * Returns the last reading that counts, and the state in which the rows leave the device.
 * @param rows last arrival first
 * @param byOrigin true if the times of receipt may be those of a gateway
 * @param arrivalOf converts a time of receipt to a running time
 */
export function replayed(
  rows: readonly DeviceReading[],
  byOrigin: boolean,
  arrivalOf: (receivedAt: number) => number,
): { current: DeviceReading; order: ReadingOrder } {
  let current = rows.at(-1)!;
  let order = UNHEARD;
  const follow = (step: OrderStep) => {
    order = step.order;
    current = step.counted as DeviceReading | undefined ?? current;
  };
  for (const row of rows.toReversed()) {
    const at = arrivalOf(row.receivedAt);
    follow(afterTime(order, current, at));
    const wasSetBack = !byOrigin && row.receivedAt < current.time;
    const last = wasSetBack ? { time: 0, measuredAt: current.measuredAt } : current;
    follow(afterReading(order, last, { ...row, at }));
  }
  return { current, order };
}

/** Returns true if these rows, last arrival first, seem to begin within an upload of stored ones. */
export function looksStored(rows: readonly DeviceReading[]): boolean {
  if (rows.length === 0) return false;
  const [last, first] = [rows[0], rows.at(-1)!].map((row) => ({ ...row, at: row.receivedAt }));
  return first.isHistorical === true || isTooFast(first, last);
}
