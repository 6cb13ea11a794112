/** Tells, for a rule on silence, the old records that a bridge sends again from a fallen clock. */
import { type ArrivedReading, RESET_MS, SMALL_FALL_MS } from "./order.ts";

/** Readings that arrive within this time may be one upload of old ones. */
const BURST_MS = 1_000;

/**
 * Returns true if an older reading that may have come before shows, with those just before it, that
 * the device is alive. It keeps the first of such a series in `device.resent`.
 */
export function showsLife(
  device: { readonly time: number; resent?: ArrivedReading },
  reading: ArrivedReading,
): boolean {
  const first = device.resent;
  device.resent = reading;
  if (first === undefined) return false;
  if (device.time - Math.max(first.time, reading.time) > RESET_MS) return true;
  const measuredMs = reading.time - first.time;
  const passedMs = reading.at - first.at;
  const isInStep = Math.abs(measuredMs - passedMs) < passedMs / 4 + BURST_MS;
  if (measuredMs <= -SMALL_FALL_MS || measuredMs > 0 && !isInStep) return false;
  device.resent = first;
  if (measuredMs === 0 && reading.value === first.value) return false;
  return passedMs >= (device.time - reading.time < SMALL_FALL_MS ? SMALL_FALL_MS : BURST_MS);
}
