/**
 * Puts the values that this broker has stamped in their true order, even if its clock has gone back.
 *
 * Another broker may hold a value of this broker with a later time than the current one. Either this
 * broker was restored from a backup, or its clock went back. Only this broker can tell which, so it
 * notes each time that its clock falls behind the newest time in its storage.
 */
import { adjustForClockStep, systemClock, toMilliseconds } from "../../platform/time/clock.ts";
import type { BorrowedMessage } from "../../storage/record.ts";

/** The Unix times in ms from which and to which the clock went back. */
export type Setback = readonly [from: number, to: number];

const MOST_SETBACKS = 16;
/** Without this limit, a clock that once was years ahead would hide every later restore. */
const DOUBTED_MS = 30 * 24 * 3_600_000;
/** A value gets its time a moment before the clock is read here. */
const LEEWAY_MS = 100;

/**
 * Returns true if one of a broker's setbacks may have made it stamp `ms` after it stamped `earlierMs`.
 * After a setback from 12:00 to 11:00, a value of 11:10 may follow one of 11:50, but not one of 12:30.
 */
export function mayFollow(setbacks: readonly Setback[], ms: number, earlierMs: number): boolean {
  return setbacks.some(([from, to]) => earlierMs <= from && ms < to + DOUBTED_MS);
}

export class OwnTimes {
  /** @param newestMs the newest time that the storage has */
  constructor(public setbacks: readonly Setback[] = [], private newestMs = 0) {}

  /** Takes a reading of the clock. Returns true if it has gone back, so that `setbacks` is new. */
  read(nowMs: number): boolean {
    const before = this.newestMs;
    this.newestMs = nowMs;
    if (nowMs >= before) return false;
    const from = this.#reached(before);
    const others = this.setbacks.filter((each) => each[0] > from || each[1] < nowMs);
    this.setbacks = [...others.slice(1 - MOST_SETBACKS), [from, nowMs]];
    return true;
  }

  /**
   * Returns the time up to which everything that this broker has stamped is older than the value.
   * After a setback from 12:00 to 11:00, that is 12:00 for a value of 11:10, and 10:00 for one of 10:00.
   * A value that was stamped in this run is newer than any other.
   */
  after({ timestamp, payload }: BorrowedMessage): number {
    // A recorded deletion may be older than a value that has expired since.
    if (payload.length > 0 && systemClock.hasStamped(timestamp)) return Number.MAX_SAFE_INTEGER;
    return this.#reached(toMilliseconds(adjustForClockStep(timestamp)));
  }

  #reached(ms: number): number {
    const passed = this.setbacks.filter(([, to]) => ms >= to - LEEWAY_MS && ms < to + DOUBTED_MS);
    return Math.max(ms, ...passed.map(([from]) => from));
  }
}
