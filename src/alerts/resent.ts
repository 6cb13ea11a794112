/** Tells, for a rule on silence, the old records that a bridge sends again from a fallen clock. */
import { type ArrivedReading, RESET_MS, SMALL_FALL_MS } from "./pace.ts";

/** Readings that arrive within this time may be one upload of old ones. */
const BURST_MS = 1_000;

/** Readings are in step if they were measured as far apart as they came, give or take this share. */
const STEP_SHARE = 0.25;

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
  // No bridge holds records for so long, so the device's clock was reset.
  const isReset = device.time - Math.max(first.time, reading.time) > RESET_MS;
  if (isReset) return true;

  const measuredMs = reading.time - first.time;
  const passedMs = reading.at - first.at;
  const isInStep = Math.abs(measuredMs - passedMs) < STEP_SHARE * passedMs + BURST_MS;
  const jumpsBack = measuredMs <= -SMALL_FALL_MS;
  const beginsNewSeries = jumpsBack || (measuredMs > 0 && !isInStep);
  if (beginsNewSeries) return false;
  device.resent = first;

  const isRepeat = measuredMs === 0 && reading.value === first.value;
  if (isRepeat) return false;
  // Readings that have only overtaken each other look like a small fall, but do not go on so.
  const isSmallFall = device.time - reading.time < SMALL_FALL_MS;
  return passedMs >= (isSmallFall ? SMALL_FALL_MS : BURST_MS);
}
