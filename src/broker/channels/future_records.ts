/**
 * Records that an earlier run stamped later than now. They are not rewritten, since it may be this run's
 * clock that is wrong. Retention and seeks step over them.
 */
import {
  adjustForClockStep,
  type Clock,
  fromMilliseconds,
  isFromTheFuture,
  type Nanoseconds,
} from "../../platform/clock.ts";
import type { AppendStore, LatestStore, Removed } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";

const OFFSETS_A_REMOVAL = 1_000;
const VALUES_A_PAGE = 256;

/** 0n where there is no record. */
async function stampAt(store: AppendStore, offset: Offset): Promise<Nanoseconds> {
  if (offset >= store.next()) return 0n;
  const window = await store.readFrom(offset, 1, 1);
  return window.belowFloor ? 0n : adjustForClockStep(window.records[0]?.message.timestamp ?? 0n);
}

/** Where the stretch of records ends that begins at `from` and whose stamps pass `within`. */
async function endOfStretch(
  store: AppendStore,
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
 * Removes the records from the future that stand first, once they are known to be too old: they are older
 * than this run, which has lasted `runMs`, and older than the record behind them.
 */
export async function trimFuture(
  store: AppendStore,
  clock: Clock,
  periodMs: number,
  runMs: number,
): Promise<Removed> {
  const went = { removed: 0, freed: 0 };
  const floor = store.floor();
  const end = await endOfStretch(store, floor, (stamp) => isFromTheFuture(stamp, clock.wall()));
  if (end === floor) return went;
  if (runMs <= periodMs) {
    const behind = await stampAt(store, end);
    if (behind === 0n || behind >= clock.wall() - fromMilliseconds(periodMs)) return went;
  }
  for (let from = floor; from < end; from += OFFSETS_A_REMOVAL) {
    const length = Math.min(OFFSETS_A_REMOVAL, end - from);
    const { removed, freed } = await store.removeMany(Array.from({ length }, (_, i) => from + i));
    went.removed += removed;
    went.freed += freed;
  }
  return went;
}

/**
 * `firstAtOrAfter`, where a record from the future counts as lying as far back as its stamp lies ahead.
 * Whoever asks for a time in the future means the stamps as they are.
 */
export async function firstSince(
  store: AppendStore,
  clock: Clock,
  time: Nanoseconds,
): ReturnType<AppendStore["firstAtOrAfter"]> {
  const isBefore = (stamp: Nanoseconds) => {
    const now = clock.wall();
    return isFromTheFuture(stamp, now) && !isFromTheFuture(time, now) && stamp - now > now - time;
  };
  for (let from = store.floor();;) {
    const first = await store.firstAtOrAfter(time, from);
    if (!first.found) return first;
    from = await endOfStretch(store, first.offset, isBefore);
    if (from === first.offset) return first;
  }
}

/** Removes the values from the future, once this run alone has outlasted their retention. Reads all values. */
export async function removeFutureValues(store: LatestStore, clock: Clock): Promise<Removed> {
  const went = { removed: 0, freed: 0 };
  const scan = store.scan("#", 0, false);
  for (;;) {
    const page = await scan.next(VALUES_A_PAGE);
    if (page.length === 0) return went;
    const { removed, freed } = await store.removeMany(
      page.filter(({ message }) => isFromTheFuture(message.timestamp, clock.wall()))
        .map(({ message: { topic }, offset }) => ({ topic, offset })),
    );
    went.removed += removed;
    went.freed += freed;
  }
}
