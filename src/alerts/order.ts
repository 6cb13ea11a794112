/** Tells a late or resent reading from one of a clock that has fallen back. */
import type { DeviceReading } from "./readings.ts";

/** A clock that falls back by less soon catches up by itself, unless it stands still. */
const SMALL_FALL_MS = 60_000;

/** Readings that arrive within this time may be one upload of old ones. */
const BURST_MS = 1_000;

/** The first of the readings in a row that are older than their device's current one. */
export interface LateReading {
  readonly time: number;
  /** The running time of its arrival. */
  readonly at: number;
}

/**
 * Takes a reading that is older than the device's current one, and returns true if it shows, with
 * those just before it, that the clock has fallen back.
 * @param now the running time
 * @param novelty what a bridge has shown about the message. It is undefined for a device's own.
 */
export function clockHasFallen(
  device: { readonly time: number; late?: LateReading },
  { time }: DeviceReading,
  now: number,
  novelty: "new" | "doubtful" | undefined,
): boolean {
  const { late } = device;
  const [measuredMs, passedMs] = late ? [time - late.time, now - late.at] : [0, 0];
  // Old records come faster than they were measured, or begin again further back.
  const isReplay = novelty === "doubtful" &&
    (measuredMs > 1.25 * passedMs + BURST_MS || measuredMs <= -SMALL_FALL_MS);
  if (late === undefined || isReplay) {
    device.late = { time, at: now };
    return false;
  }
  if (device.time - time < SMALL_FALL_MS) return passedMs >= SMALL_FALL_MS;
  if (novelty === "new" || passedMs >= BURST_MS) return true;
  return novelty === undefined && measuredMs > 0 && measuredMs < SMALL_FALL_MS;
}

/** Returns the current one of a device's stored readings, which are given last arrival first. */
export function currentOf<R extends DeviceReading>(readings: readonly R[]): R {
  let device = { time: -Infinity, current: readings[0] };
  for (const reading of readings.toReversed()) {
    const { time, receivedAt } = reading;
    if (time >= device.time || clockHasFallen(device, reading, receivedAt, undefined)) {
      device = { time, current: reading };
    }
  }
  return device.current;
}
