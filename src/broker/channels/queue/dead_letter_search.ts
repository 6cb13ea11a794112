/**
 * Finds dead letters by their times of death, for the operator's tools. No index has those times, and
 * imports and clocks put them out of order, so the search reads the letters from the oldest on.
 */
import { Pace } from "../../../platform/async/pace.ts";
import {
  adjustForClockStep,
  type Clock,
  isFromTheFuture,
  type Nanoseconds,
  toMilliseconds,
} from "../../../platform/time/clock.ts";
import { epochOf } from "../../../platform/time/stepping_clock.ts";
import { diedAt } from "../../../storage/jobs/death_time.ts";
import { ERASED_TOPIC, isLost } from "../../../storage/logs/erased.ts";
import type { Message, Offset } from "../../../storage/record.ts";
import { isFutureButBefore, type SearchableLog } from "../future_records.ts";

const PAGE_LETTERS = 1_024;
const PAGE_BYTES = 256 * 1024;

/** A search leaves a shortcut after this many letters, or after more in a longer log. */
const LEAST_SHORTCUT_LETTERS = 256;
const MOST_SHORTCUTS = 256;

/** The headers of the letters from the previous shortcut up to `end` have no time after `latest`. */
interface DeathShortcut {
  readonly end: Offset;
  readonly latest: Nanoseconds;
}

/** Lets the next search of a log pass the letters that an earlier one has read. */
const shortcutsOf = new WeakMap<SearchableLog, readonly DeathShortcut[]>();

export interface FoundDeath {
  /** That of the first letter that died at or after the time, or else the end of the log. */
  readonly offset: Offset;
  /** Also includes the lost or damaged letters just before `offset`, whose times nobody knows. */
  readonly start: Offset;
  /** True if the oldest stored letter died no later than the time. */
  readonly isWithinLog: boolean;
}

/**
 * A step of the clock corrects the timestamp that the broker gave a job, but not the letter's header.
 * If that puts the job after its own death, the timestamp is the better of the two.
 */
export function timeOfDeath(letter: Message, now: Nanoseconds): Nanoseconds {
  const died = diedAt(letter);
  const stamp = adjustForClockStep(letter.timestamp);
  return stamp > died && epochOf(stamp) !== 0n && !isFromTheFuture(stamp, now) ? stamp : died;
}

/** A time of death in the future may be wrong, and then the job's own time counts too. */
function diedSince(letter: Message, time: Nanoseconds, now: Nanoseconds): boolean {
  const isSince = (at: Nanoseconds) =>
    toMilliseconds(at) >= toMilliseconds(time) && !isFutureButBefore(at, time, now);
  const died = timeOfDeath(letter, now);
  return isSince(died) ||
    isFromTheFuture(died, now) && isSince(adjustForClockStep(letter.timestamp));
}

/** @throws StorageFailure */
export async function firstDeathSince(
  log: SearchableLog,
  clock: Clock,
  time: Nanoseconds,
): Promise<FoundDeath> {
  const now = clock.wall();
  const end = log.next();
  const shortcuts = await shortcutsBefore(log, time - epochOf(time));
  const spacing = Math.max(LEAST_SHORTCUT_LETTERS, (end - log.floor()) / MOST_SHORTCUTS);
  let at = shortcuts.at(-1)?.end ?? log.floor();
  /** The offset of the last letter that died before the time, or 0. */
  let earlier = shortcuts.length > 0 ? at - 1 : 0;
  let doubtful: Offset | undefined;
  let from = at;
  let latest = 0n;
  const found = (offset: Offset, isExact = false) => {
    if (from > (shortcutsOf.get(log)?.at(-1)?.end ?? 0)) shortcutsOf.set(log, thinned(shortcuts));
    const isWithinLog = (isExact ? offset : earlier) >= log.floor();
    return { offset, start: Math.max(log.floor(), doubtful ?? offset), isWithinLog };
  };
  for (const pace = new Pace(clock); at < end; await pace.yieldIfDue()) {
    const page = await log.readFrom(at, Math.min(PAGE_LETTERS, end - at), PAGE_BYTES);
    if (page.belowFloor) {
      at = page.floor;
      continue;
    }
    if (page.records.length === 0) {
      doubtful ??= at;
      at++;
    }
    for (const { offset, message } of page.records) {
      if (offset > at || isLost(message)) doubtful ??= at;
      at = offset + 1;
      if (message.topic === ERASED_TOPIC) continue;
      const died = diedAt(message);
      if (diedSince(message, time, now)) {
        return found(offset, toMilliseconds(died) === toMilliseconds(time));
      }
      earlier = offset;
      doubtful = undefined;
      if (died > latest) latest = died;
      if (at - from < spacing) continue;
      shortcuts.push({ end: at, latest });
      from = at;
      latest = 0n;
    }
  }
  return found(at);
}

/** Returns the shortcuts from the floor on whose letters all died before `time`. */
async function shortcutsBefore(log: SearchableLog, time: Nanoseconds): Promise<DeathShortcut[]> {
  const known = shortcutsOf.get(log)?.filter(({ end }) => end > log.floor()) ?? [];
  if (known.length === 0) return known;
  // A step of the clock changes timestamps, so those are looked up in the log's own index.
  const { offset } = await log.firstAtOrAfter(time);
  const reaching = known.findIndex(({ end, latest }) => latest >= time || end > offset);
  return reaching < 0 ? known : known.slice(0, reaching);
}

/** Joins neighbours if there are too many, as in a log that has grown between many searches. */
function thinned(shortcuts: readonly DeathShortcut[]): readonly DeathShortcut[] {
  if (shortcuts.length <= MOST_SHORTCUTS) return shortcuts;
  return shortcuts.flatMap(({ end, latest }, i) => {
    if (i % 2 === 0) return [];
    const before = shortcuts[i - 1].latest;
    return { end, latest: latest > before ? latest : before };
  });
}
