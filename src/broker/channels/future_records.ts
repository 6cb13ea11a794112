/**
 * Handles stored records whose timestamps are in the future, so that retention and searches by time
 * still work. Such records exist if the system clock was set differently in an earlier run of the
 * broker. The timestamps are never corrected, because the current clock may be the wrong one.
 */
import {
  adjustForClockStep,
  type Clock,
  fromMilliseconds,
  isFromTheFuture,
  isUndated,
  type Nanoseconds,
} from "../../platform/time/clock.ts";
import type { AppendStore, LatestStore, Removed } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";

const OFFSETS_A_REMOVAL = 1_000;
const VALUES_A_PAGE = 256;

/** What a search by offset or time needs of a log. */
export type SearchableLog = Pick<
  AppendStore,
  "floor" | "next" | "readFrom" | "firstAtOrAfter" | "deletedTimes"
>;

/** Returns the timestamp of the record at `offset`, or 0n if there is no such record. */
export async function stampAt(store: SearchableLog, offset: Offset): Promise<Nanoseconds> {
  if (offset >= store.next()) return 0n;
  const window = await store.readFrom(offset, 1, 1);
  return window.belowFloor ? 0n : adjustForClockStep(window.records[0]?.message.timestamp ?? 0n);
}

/**
 * Skips the consecutive records, starting at `from`, whose timestamps pass the test `within`.
 * Returns the offset after them. It uses a binary search, so it assumes that no later record passes
 * the test.
 */
async function endOfStretch(
  store: SearchableLog,
  from: Offset,
  within: (stamp: Nanoseconds) => boolean,
): Promise<Offset> {
  let inside = from - 1;
  let outside = from;
  for (let leap = 1; within(await stampAt(store, outside)); leap *= 2) {
    inside = outside;
    outside += leap;
  }
  while (outside - inside > 1) {
    const middle = Math.floor((inside + outside) / 2);
    if (within(await stampAt(store, middle))) inside = middle;
    else outside = middle;
  }
  return outside;
}

/**
 * Deletes expired records that a wrong clock has dated in the future. Only the records at the start
 * of the channel are checked.
 *
 * Their timestamps do not show their real age. So they are deleted only if one of these facts
 * proves that they have expired:
 * - The broker's uptime `runMs` exceeds the retention period `periodMs`. The records were written
 *   before the broker started.
 * - The next record, which was written after them, has expired.
 * @param moveReaders as for `trimInSteps`
 * @param kept the offset of the first record that stays in any case
 */
export async function trimFuture(
  store: AppendStore,
  clock: Clock,
  periodMs: number,
  runMs: number,
  moveReaders: (below: Offset) => Promise<boolean>,
  kept: Offset = Infinity,
): Promise<Removed> {
  const total = { removed: 0, freed: 0 };
  const floor = store.floor();
  const isFuture = (stamp: Nanoseconds) => isFromTheFuture(stamp, clock.wall());
  const after = await endOfStretch(store, floor, isFuture);
  const end = Math.min(after, kept);
  if (end <= floor) return total;
  if (runMs <= periodMs) {
    const behind = await stampAt(store, after);
    if (behind === 0n || isUndated(behind, clock.wall())) return total;
    if (behind >= clock.wall() - fromMilliseconds(periodMs)) return total;
  }
  if (!await moveReaders(end)) return total;
  for (let from = floor; from < end; from += OFFSETS_A_REMOVAL) {
    const length = Math.min(OFFSETS_A_REMOVAL, end - from);
    const { removed, freed } = await store.removeMany(Array.from({ length }, (_, i) => from + i));
    total.removed += removed;
    total.freed += freed;
  }
  return total;
}

/**
 * Finds the first record that was stored at or after `time`.
 *
 * A wrong clock may have dated a record in the future, so its real age is unknown. The search has
 * to guess: a record dated one hour ahead counts as one hour old, two hours ahead as two hours old,
 * and so on. If `time` itself is in the future, all timestamps are used as they are.
 */
export async function firstSince(
  store: SearchableLog,
  clock: Clock,
  time: Nanoseconds,
): ReturnType<AppendStore["firstAtOrAfter"]> {
  const isBefore = (stamp: Nanoseconds) => isFutureButBefore(stamp, time, clock.wall());
  for (let from = store.floor();;) {
    const first = await store.firstAtOrAfter(time, from);
    if (!first.found) return first;
    from = await endOfStretch(store, first.offset, isBefore);
    if (from === first.offset) return first;
  }
}

/** Returns true if a timestamp in the future counts as earlier than `time`, by the guess of `firstSince`. */
export function isFutureButBefore(
  stamp: Nanoseconds,
  time: Nanoseconds,
  now: Nanoseconds,
): boolean {
  return isFromTheFuture(stamp, now) && !isFromTheFuture(time, now) && stamp - now > now - time;
}

/**
 * Deletes the stored values whose timestamps are in the future. An earlier run of the broker wrote
 * them with a different clock, and normal retention would keep them too long.
 *
 * Call this function only when the broker's uptime exceeds the retention period. The values were
 * written before this run began, so by then their real age exceeds the period too. The function
 * reads the whole store.
 */
export async function removeFutureValues(
  store: LatestStore,
  clock: Clock,
  isKept?: (topic: string) => boolean,
): Promise<Removed> {
  const total = { removed: 0, freed: 0 };
  const scan = store.scan("#", 0, false);
  for (;;) {
    const page = await scan.next(VALUES_A_PAGE);
    if (page.length === 0) return total;
    const { removed, freed } = await store.removeMany(
      page.filter(({ message }) =>
        isFromTheFuture(message.timestamp, clock.wall()) && !isKept?.(message.topic)
      )
        .map(({ message: { topic }, offset }) => ({ topic, offset })),
    );
    total.removed += removed;
    total.freed += freed;
  }
}
