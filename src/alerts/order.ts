/** Tells a late or resent reading from one of a clock that has fallen back. */
import type { DeviceReading } from "./readings.ts";

/** A clock that falls back by less soon catches up by itself, unless it stands still. */
const SMALL_FALL_MS = 60_000;

/** No reading is this late, so its clock has been reset. */
const RESET_MS = 365 * 86_400_000;

/** Readings that arrive within this time may be one upload of old ones. */
const BURST_MS = 1_000;

/** A reading that is older than its device's current one. */
export interface LateReading extends Pick<DeviceReading, "time" | "value"> {
  /** The running time of its arrival. */
  readonly at: number;
  /** When a gateway received it, if it is no record that was sent before. */
  readonly origin?: number;
}

/**
 * Returns true if a late reading shows, with those just before it, that the clock has fallen back.
 * It keeps the first of such a series in `device.late`.
 */
export function clockHasFallen(
  device: { readonly time: number; late?: LateReading },
  reading: LateReading,
  mayBeResent: boolean,
): boolean {
  const first = device.late;
  device.late = reading;
  if (first === undefined) return false;
  if (device.time - Math.max(first.time, reading.time) > RESET_MS) return true;
  const measuredMs = reading.time - first.time;
  const passedMs = reading.origin && first.origin
    ? reading.origin - first.origin
    : reading.at - first.at;
  const isInStep = Math.abs(measuredMs - passedMs) < passedMs / 4 + BURST_MS;
  if (measuredMs <= -SMALL_FALL_MS || mayBeResent && measuredMs > 0 && !isInStep) return false;
  device.late = first;
  const isSame = measuredMs === 0 && reading.value === first.value;
  if (isSame && mayBeResent) return false;
  if (isSame || device.time - reading.time < SMALL_FALL_MS) return passedMs >= SMALL_FALL_MS;
  return passedMs >= BURST_MS || !mayBeResent && measuredMs > 0 && isInStep;
}

/** Returns the current one of a device's stored readings, which are given last arrival first. */
export function currentOf<R extends DeviceReading>(readings: readonly R[]): R {
  let device = { time: -Infinity, current: readings[0] };
  for (const reading of readings.toReversed()) {
    const { time, value, receivedAt: at } = reading;
    if (time >= device.time || clockHasFallen(device, { time, value, at }, false)) {
      device = { time, current: reading };
    }
  }
  return device.current;
}
