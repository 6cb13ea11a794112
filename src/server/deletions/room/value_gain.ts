/**
 * Judges whether deleting old `latest` values would make a real difference to a shortage. A value is all
 * that is known of its topic, and is often too small to make any room.
 */
import { USEFUL_BYTES } from "../../../broker/deletions/room_watch.ts";
import { YIELD_AFTER_MS } from "../../../config/unwritten_period.ts";
import { EARLIEST_TRUE_TIME } from "../../../platform/time/clock.ts";
import { END_OF_TIME, type LimitedData } from "../limited_data.ts";
import type { RoomBound } from "./room_meter.ts";

/** The part is small, because values take more room than their estimate, and each backup has them. */
const REAL_SHARE = 1 / 16;

/** A bound that leaves no room at all has no headroom to compare with. */
const LEAST_HEADROOM = 64 * 1024;

/** Values are stored while they are weighed, and clocks are corrected by a little. */
const SLACK_MS = 60_000;

/**
 * Returns the least that is worth deleting for a bound. It falls to nothing where a few bytes can decide
 * whether a write or a backup fits, so that kept values are not the reason for a refusal.
 */
export function usefulBytesFor({ free, headroom, coming = 0, sudden = 0 }: RoomBound): number {
  const distance = Math.max(0, free - sudden, -(free + coming));
  const scale = Math.min(distance, Math.max(headroom, LEAST_HEADROOM));
  return Math.min(REAL_SHARE * scale, USEFUL_BYTES.onForeignFill);
}

/**
 * Estimates the room of the values that may yield. If a wrong clock hides their ages, all of them count.
 * @param now the Unix time in ms
 * @throws StorageFailure
 */
export async function weighOldValues(data: LimitedData, now: number): Promise<number> {
  const isUnsure = now < EARLIEST_TRUE_TIME ||
    await data.has({ from: now + SLACK_MS }, "yieldAfterMs");
  return await data.bytesBefore(isUnsure ? END_OF_TIME : now - YIELD_AFTER_MS, "yieldAfterMs");
}
