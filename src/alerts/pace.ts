/**
 * Compares how far apart readings were measured with how far apart they came. Stored readings come
 * faster than they were measured, while those of a clock that has fallen back keep pace.
 */
import type { DeviceReading } from "./readings.ts";
import type { LateStretch } from "./stretches.ts";

/** A clock that falls back by less soon catches up by itself, unless it stands still. */
export const SMALL_FALL_MS = 60_000;

/** A clock that is this far behind has been reset, and may begin anew whenever its device wakes. */
export const RESET_MS = 365 * 86_400_000;

/** Readings that arrive closer together are one delivery, whose spacing says nothing of a clock. */
export const DELIVERY_MS = { pause: 500, longest: 3_000 };

/** A network may delay one reading more than another by so much, and by this share of their gap. */
export const JITTER = { ms: 250, share: 0.1 };

/** A clock without a crystal may gain this share. It takes minutes to tell that from a slow upload. */
export const MOST_DRIFT = 0.25;

/** A device that sleeps between its readings takes a little longer than its clock says. */
const RUNNING_CLOCK = { share: 0.75, slackMs: 1_000, leastShare: 0.5 };

export interface ReadingArrival {
  /** The running time. */
  readonly at: number;
  /** When a gateway received the reading, if it is no record that was sent before. */
  readonly origin?: number;
}

/** What is kept of the last reading that has counted. */
export type CountedReading = Pick<DeviceReading, "time" | "measuredAt">;

export interface ArrivedReading
  extends
    ReadingArrival,
    CountedReading,
    Pick<DeviceReading, "value" | "isHistorical" | "role" | "birthId"> {
  /** True if a bridge or a redelivery may have brought it before. */
  readonly mayBeResent?: boolean;
  /** True if it meets the rule's condition. */
  readonly holds?: boolean;
}

/** The older readings with which the next one is compared. */
export interface PaceBaseline {
  readonly last: ArrivedReading;
  /** The reading from which the pace is measured. No later one is known to have come too fast. */
  readonly anchor: ArrivedReading;
  /** The first reading of the last delivery. */
  readonly delivery: ArrivedReading;
  /** True if the last delivery had readings that were measured apart. */
  readonly isBatch: boolean;
}

/**
 * - `faster`: the readings come faster than they were measured, as in an upload.
 * - `kept`: they fit a clock that has fallen back.
 * - `broken`: they fit no such clock, although they are not too fast.
 * - `unclear`: later readings must tell.
 */
export type ReadingPace = "faster" | "kept" | "broken" | "unclear";

/**
 * Judges the first reading of a delivery.
 * @param behindMs how much older it is than the last counted reading
 */
export function paceOf(
  baseline: PaceBaseline,
  reading: ArrivedReading,
  behindMs: number,
): ReadingPace {
  const { anchor, delivery } = baseline;
  if (isTooFast(anchor, reading)) return "faster";
  // Jitter, or a clock that counts whole seconds, may hide a slow upload for some readings.
  if (isAhead(anchor, reading) || isAhead(delivery, reading)) return "unclear";
  const measuredMs = reading.time - anchor.time;
  const sinceMs = passedMs(anchor, reading);
  const runsBackwards = measuredMs < -JITTER.share * sinceMs;
  if (runsBackwards) return "broken";
  const { share, slackMs, leastShare } = RUNNING_CLOCK;
  const runs = measuredMs >= Math.max(leastShare * sinceMs, share * sinceMs - slackMs);
  if (!runs) return paceOfSlowClock(baseline, reading, behindMs);
  // Readings that have only overtaken each other look like a small fall, but do not go on so.
  return behindMs < SMALL_FALL_MS ? keptOnceLasting(sinceMs) : "kept";
}

/** Judges readings that come much slower than they were measured, or whose clock stands still. */
function paceOfSlowClock(
  { anchor, delivery, last, isBatch }: PaceBaseline,
  reading: ArrivedReading,
  behindMs: number,
): ReadingPace {
  const measuredMs = reading.time - anchor.time;
  const sinceMs = passedMs(anchor, reading);
  // A batch that goes on where the last one ended is the next part of a slow upload.
  const beginsAnew = Math.abs(reading.time - delivery.time) < Math.abs(last.time - delivery.time);
  if (isBatch && !beginsAnew) return "broken";

  const stands = measuredMs <= JITTER.share * sinceMs;
  const isReset = behindMs > RESET_MS;
  const isResetAtEachWake = stands && isReset && !reading.mayBeResent;
  if (isResetAtEachWake) return "kept";

  const isRepeat = measuredMs === 0 && reading.value === anchor.value;
  // A clock that begins anew at each wake may show a little less than the time before.
  const fitsReplay = isRepeat || measuredMs > 0 || measuredMs <= -SMALL_FALL_MS;
  const isReplayOfBridge = reading.mayBeResent && !isReset && fitsReplay;
  if (isReplayOfBridge) return "broken";
  // A batch that begins anew may be an upload that is tried again. `stretches.ts` judges those.
  if (isBatch) return "broken";

  // Another value under the same time is a new measurement, so the clock has stopped.
  const hasStopped = measuredMs === 0 && !isRepeat && behindMs >= SMALL_FALL_MS;
  return hasStopped ? "kept" : keptOnceLasting(sinceMs);
}

/** Weak evidence counts once it has lasted as long as a small fall needs to catch up. */
function keptOnceLasting(sinceMs: number): ReadingPace {
  return sinceMs >= SMALL_FALL_MS ? "kept" : "unclear";
}

/** Judges a stretch that has ended before `reading`. */
export function fitsFallenClock(
  { from, to, earliest, latest, lastedMs }: LateStretch,
  reading: ArrivedReading,
  behindMs: number,
): boolean {
  const spanMs = latest - earliest;
  const measuredMs = to - from;
  const gainsOnPresent = spanMs > (1 + MOST_DRIFT) * lastedMs;
  const runsBackwards = measuredMs < -lastedMs / 2;
  if (gainsOnPresent || runsBackwards) return false;
  const mayBeReplay = reading.mayBeResent && behindMs <= RESET_MS;
  if (!mayBeReplay) return true;
  // A link that keeps breaking repeats one record, or gets on slowly with many. These do neither.
  const runs = measuredMs >= RUNNING_CLOCK.share * lastedMs;
  const beginsAnewAtEachWake = spanMs > 0 && spanMs < SMALL_FALL_MS;
  return runs || beginsAnewAtEachWake;
}

/** Returns true if two readings were measured further apart than they came, in either order. */
export function isTooFast(
  one: ArrivedReading,
  other: ArrivedReading,
  share = JITTER.share,
): boolean {
  const countsSeconds = one.time % 1_000 === 0 && other.time % 1_000 === 0;
  const mostMs = (1 + share) * passedMs(one, other) + (countsSeconds ? 1_000 : JITTER.ms);
  return Math.abs(other.time - one.time) > mostMs;
}

/** Like `isTooFast`, but without the allowance that does not grow with the gap. */
function isAhead(one: ArrivedReading, other: ArrivedReading): boolean {
  return Math.abs(other.time - one.time) > (1 + JITTER.share) * passedMs(one, other);
}

/** A gateway's times are preferred, because a bridge's delays are not in them. */
export function passedMs(from: ReadingArrival, to: ReadingArrival): number {
  return Math.abs(from.origin && to.origin ? to.origin - from.origin : to.at - from.at);
}

export function arrivalOf({ at, origin }: ReadingArrival): ReadingArrival {
  return { at, origin };
}
