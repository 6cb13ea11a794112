import { randomEpoch, SteppingClock } from "./stepping_clock.ts";

/** A wall-clock time in Unix nanoseconds. `0n` means "not set", never 1970. */
export type Nanoseconds = bigint;

export const NANOSECONDS_PER_MS = 1_000_000n;

/** Timeouts and durations use `monotonic`, and stored timestamps use `wall`. */
export interface Clock {
  /** Returns milliseconds since an arbitrary start. */
  monotonic(): number;
  /** It can jump forwards or backwards when the system time is changed. */
  wall(): Nanoseconds;
  /**
   * Runs `work`. If the system time jumps meanwhile, this clock ignores the jump until `work` has
   * finished.
   */
  holdStill?<T>(work: () => Promise<T>): Promise<T>;
}

/**
 * Runs `work` so that it can safely compare stored timestamps with the current time. Calls must not
 * be nested. `work` never runs while stored timestamps are corrected for a jump of the system time.
 */
export function withoutStep<T>(clock: Clock, work: () => Promise<T>): Promise<T> {
  return clock.holdStill?.(work) ?? work();
}

export const systemClock = new SteppingClock({
  monotonic: () => performance.now(),
  wall: () => Date.now(),
  sinceBoot: () => Deno.osUptime() * 1_000,
}, randomEpoch());

/** A timestamp that did not come from this process's clock is returned unchanged. */
export function adjustForClockStep(stamp: Nanoseconds): Nanoseconds {
  return systemClock.adjustForClockStep(stamp);
}

/**
 * How far a timestamp may be ahead of the clock without counting as in the future. It covers small
 * backward corrections of the clock.
 */
const LEEWAY: Nanoseconds = 5_000n * NANOSECONDS_PER_MS;

/**
 * Returns true if a timestamp is in the future. That happens only if the system clock was too far
 * ahead before a restart, or is behind now.
 */
export function isFromTheFuture(stamp: Nanoseconds, now: Nanoseconds): boolean {
  return adjustForClockStep(stamp) > adjustForClockStep(now) + LEEWAY;
}

/**
 * Returns the age of a timestamp, never negative. A timestamp in the future is treated as if it was
 * taken when this process started.
 */
export function ageOf(stamp: Nanoseconds, now: Nanoseconds): Nanoseconds {
  const made = isFromTheFuture(stamp, now) ? systemClock.began ?? stamp : stamp;
  const age = adjustForClockStep(now) - adjustForClockStep(made);
  return age > 0n ? age : 0n;
}

/** A clock that shows an earlier time has not been set, because this code did not exist yet. */
export const EARLIEST_TRUE_TIME = Date.UTC(2026, 0, 1);

const TRUE_FROM = fromMilliseconds(EARLIEST_TRUE_TIME);
const DECADE = fromMilliseconds(3_650 * 86_400_000);

/**
 * Returns the earliest timestamp that shows an age. A clock that is never set still measures ages,
 * but not from a boot that began in another decade.
 */
export function datedFrom(now: Nanoseconds): Nanoseconds {
  return now >= TRUE_FROM ? TRUE_FROM : now - DECADE;
}

/** Returns true if a timestamp comes from an unset clock, and so says nothing about an age. */
export function isUndated(stamp: Nanoseconds, now: Nanoseconds): boolean {
  return stamp !== 0n && adjustForClockStep(stamp) < datedFrom(now);
}

export function toMilliseconds(at: Nanoseconds): number {
  return Number(at / NANOSECONDS_PER_MS);
}

export function fromMilliseconds(ms: number): Nanoseconds {
  return BigInt(Math.trunc(ms)) * NANOSECONDS_PER_MS;
}
