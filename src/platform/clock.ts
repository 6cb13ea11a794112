import { randomEpoch, SteppingClock } from "./stepping_clock.ts";

/** A wall-clock moment: Unix nanoseconds. `0n` means "not set", never 1970. */
export type Nanoseconds = bigint;

export const NANOSECONDS_PER_MS = 1_000_000n;

/** The two clocks of the broker. What runs uses `monotonic`; what is stored uses `wall`. */
export interface Clock {
  /** Milliseconds since an arbitrary start; never goes back, whatever NTP does. */
  monotonic(): number;
  /** Unix nanoseconds; may step either way. */
  wall(): Nanoseconds;
  /** See `withoutStep`. */
  holdStill?<T>(work: () => Promise<T>): Promise<T>;
}

/**
 * Runs work that compares stored stamps with `wall()`: it begins when the stores have followed the last step,
 * and the next step waits for its end. Calls do not nest.
 */
export function withoutStep<T>(clock: Clock, work: () => Promise<T>): Promise<T> {
  return clock.holdStill?.(work) ?? work();
}

export const systemClock = new SteppingClock({
  monotonic: () => performance.now(),
  wall: () => Date.now(),
  sinceBoot: () => Deno.osUptime() * 1_000,
}, randomEpoch());

/** A stamp as the system clock would give it after the steps since. Any other time stays as it is. */
export function adjustForClockStep(stamp: Nanoseconds): Nanoseconds {
  return systemClock.adjustForClockStep(stamp);
}

/** A clock that goes back by less than a step puts no stamp into the future. */
const LEEWAY: Nanoseconds = 5_000n * NANOSECONDS_PER_MS;

/** Only an earlier run leaves such a stamp: its clock was ahead, or this run's is behind. */
export function isFromTheFuture(stamp: Nanoseconds, now: Nanoseconds): boolean {
  return adjustForClockStep(stamp) > adjustForClockStep(now) + LEEWAY;
}

/** How long ago a stamp was made. One from the future is at least as old as this run. */
export function ageOf(stamp: Nanoseconds, now: Nanoseconds): Nanoseconds {
  const made = isFromTheFuture(stamp, now) ? systemClock.began ?? stamp : stamp;
  const age = adjustForClockStep(now) - adjustForClockStep(made);
  return age > 0n ? age : 0n;
}

/** Whole milliseconds of a wall moment, for headers and logs. */
export function toMilliseconds(at: Nanoseconds): number {
  return Number(at / NANOSECONDS_PER_MS);
}

export function fromMilliseconds(ms: number): Nanoseconds {
  return BigInt(Math.trunc(ms)) * NANOSECONDS_PER_MS;
}
