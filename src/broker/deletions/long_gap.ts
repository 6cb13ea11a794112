/**
 * A gap is the time from a broker's last run on some data to its next start. A long one may come from
 * a wrong clock or an old backup, so what it has made too old waits before it is deleted.
 */
import {
  type Clock,
  fromMilliseconds,
  isUndated,
  toMilliseconds,
} from "../../platform/time/clock.ts";

const LONG_GAP_MS = 7 * 86_400_000;

/** The stored time of the last run may be early by so much, which spares a quick restart its writes. */
export const RUN_PRECISION_MS = 60_000;

/** @param from the Unix time in ms at which the broker last ran */
export function isLongGap(from: number, clock: Clock): boolean {
  const now = clock.wall();
  // Undated data has a retention of its own, which begins when the clock is known.
  return !isUndated(fromMilliseconds(from), now) &&
    toMilliseconds(now) - from > LONG_GAP_MS + RUN_PRECISION_MS;
}

/** Returns true if the clock has been put right, and shows no long gap any more. An unset one shows nothing. */
export function hasGapClosed(from: number, clock: Clock): boolean {
  return !isUndated(clock.wall(), fromMilliseconds(from)) && !isLongGap(from, clock);
}
