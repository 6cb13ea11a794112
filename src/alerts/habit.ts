/** Learns how a device's current readings come, and so how long the next one is worth waiting for. */
import {
  arrivalOf,
  type ArrivedReading,
  DELIVERY_MS,
  JITTER,
  passedMs,
  type ReadingArrival,
  SMALL_FALL_MS,
} from "./pace.ts";

/** How many of its usual gaps a current reading is awaited, and how long at most. */
const WAIT = { gaps: 1.5, longestMs: 60_000 };

/** The same for a device that has sent stored readings between current ones within `longestMs`. */
export const WAIT_IF_MIXED = { gaps: 2, longestMs: 600_000 };

/**
 * A device is steady if its last two gaps differ by no more than this share. Its next current reading
 * is awaited in full, so a device with a longer gap does not count as steady.
 */
const STEADY = { share: 0.25, longestGapMs: 1_000_000 };

/**
 * A device that measures several times a second would have sent a current reading between any two
 * older ones, so its second one decides. At such gaps the network's delays hide all but a much faster
 * pace. The habit outlasts some longer gaps, so that a pause does not end it.
 */
const RAPID = { gapMs: 500, outlastsGaps: 16, mostSpeedUp: 8 };

export interface ReportingHabit {
  /** The last delivery of current readings. */
  readonly heard?: ReadingArrival;
  readonly gapMs: number;
  readonly isSteady?: boolean;
  /** For how many more gaps above `RAPID.gapMs` the device counts as rapid. */
  readonly rapidGaps?: number;
  /** When a current reading last followed several older ones. */
  readonly mixedAt?: number;
  /** The last time of the upload that it interrupted, and how much time that upload covered. */
  readonly uploaded?: { readonly time: number; readonly spanMs: number };
  /** When the broker was started, if no current reading has come since. */
  readonly startedAt?: number;
}

type ReportingRhythm = Pick<ReportingHabit, "heard" | "gapMs" | "isSteady">;

/** Takes the arrival of a current reading. */
export function rhythmAfter(before: ReportingRhythm, reading: ReadingArrival): ReportingRhythm {
  const { heard, gapMs } = before;
  // The usual gap only halves, so that one early reading does not cut the next wait short.
  const leastGapMs = gapMs / 2;
  if (heard === undefined) return { heard: arrivalOf(reading), gapMs: leastGapMs, isSteady: false };
  const sinceMs = passedMs(heard, reading);
  const isSameDelivery = sinceMs < DELIVERY_MS.pause;
  if (isSameDelivery) return before;
  const isLikeLastGap = gapMs === 0 || Math.abs(sinceMs - gapMs) <= STEADY.share * sinceMs;
  return {
    heard: arrivalOf(reading),
    gapMs: Math.max(sinceMs, leastGapMs),
    isSteady: isLikeLastGap && sinceMs <= STEADY.longestGapMs,
  };
}

/** @param measuredMs how long after the last counted reading a current one was measured */
export function rapidGapsAfter(
  { rapidGaps }: ReportingHabit,
  measuredMs: number,
): number | undefined {
  if (measuredMs <= 0) return rapidGaps;
  if (measuredMs < RAPID.gapMs) return RAPID.outlastsGaps;
  return Math.max(0, (rapidGaps ?? 0) - 1);
}

/** Returns true if the device sent stored readings between current ones shortly before `first`. */
export function isMixed({ mixedAt = -Infinity }: ReportingHabit, first: ReadingArrival): boolean {
  return first.at - mixedAt < WAIT_IF_MIXED.longestMs;
}

/** Returns true if `first` goes on about where a current reading has interrupted an upload. */
export function resumesUpload(habit: ReportingHabit, first: ArrivedReading): boolean {
  const { uploaded } = habit;
  return uploaded !== undefined && isMixed(habit, first) &&
    Math.abs(first.time - uploaded.time) <= uploaded.spanMs;
}

/** Returns true if the older readings from `first` to `reading` show the fall of a rapid device's clock. */
export function isRapidFall(
  habit: ReportingHabit,
  first: ArrivedReading,
  reading: ArrivedReading,
  behindMs: number,
): boolean {
  if (!habit.rapidGaps || behindMs < SMALL_FALL_MS) return false;
  const mayBeStored = reading.mayBeResent || isMixed(habit, first);
  if (mayBeStored) return false;
  const measuredMs = reading.time - first.time;
  const sinceMs = passedMs(first, reading);
  return measuredMs > 0 && measuredMs <= RAPID.mostSpeedUp * sinceMs &&
    measuredMs - sinceMs < RAPID.gapMs;
}

/** Returns how long after the older readings from `first` to `last` a current one may still come. */
export function waitLeftMs(
  habit: ReportingHabit,
  { first, last }: { readonly first: ReadingArrival; readonly last: ReadingArrival },
): number {
  const { heard = first, gapMs, isSteady, startedAt = -Infinity } = habit;
  const mixes = isMixed(habit, first);
  const { gaps, longestMs } = mixes ? WAIT_IF_MIXED : WAIT;
  const waitMs = Math.min(gaps * gapMs, isSteady ? Infinity : longestMs);
  const waitedMs = passedMs(mixes ? first : heard, last);
  const spansStart = first.at < startedAt;
  // No current reading could come before the start, so the wait counts from there at the earliest.
  if (!spansStart) return waitMs - Math.min(waitedMs, last.at - startedAt);
  if (mixes) return waitMs - waitedMs;
  // Uploads seldom outlast a reconnect, so only a current reading that is due for sure is awaited.
  const dueMs = isSteady ? (1 + JITTER.share) * gapMs : 0;
  return dueMs - waitedMs;
}
