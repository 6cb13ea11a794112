/**
 * Trims an append channel so that only a reader that was owed a deleted record ends up below the
 * floor. Readers are moved past the records of others, and their positions are stored, before those
 * records are deleted. Afterwards nobody could tell whom they were for.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { AppendStore, Removed } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import { stampAt } from "../future_records.ts";

/**
 * The part of a channel that one step may delete. Only the readers in that part are moved, so an idle
 * reader costs one search and one write each time that the rest has been replaced.
 */
const PART_A_STEP = 1 / 4;
const READERS_AT_ONCE = 256;

/** A session, consumer group, bridge rule or webhook that has a position in an append channel. */
export interface PositionedReader {
  /**
   * If the reader or its stored position is below `below`, moves it to the next record that it is
   * owed, and stores that.
   * @throws StorageFailure if the channel cannot be read
   */
  skipOthers(below: Offset): Promise<void>;
}

/** Runs `work` for each of `readers`, in batches that share their reads and commits. */
export async function inBatches<T>(
  readers: readonly T[],
  work: (reader: T) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < readers.length; at += READERS_AT_ONCE) {
    if (at > 0) await nextTurn();
    await Promise.all(readers.slice(at, at + READERS_AT_ONCE).map(work));
  }
}

/**
 * Deletes what `store.trim` would, in steps.
 * @param moveReaders prepares the readers for the deletion of the records below an offset, and returns
 *   false if the deletion must not go on
 * @param end the offset of the first record that stays in any case
 */
export async function trimInSteps(
  store: AppendStore,
  before: Nanoseconds,
  maxBytes: number | undefined,
  moveReaders: (below: Offset) => Promise<boolean>,
  end: Offset = store.next(),
): Promise<Removed> {
  const total = { removed: 0, freed: 0 };
  // A record that cannot be read must not stop retention. `moveReaders` reports such failures.
  const oldest = () => stampAt(store, store.floor()).catch(() => 0n);
  if (maxBytes === undefined && await oldest() >= before) return total;
  const step = Math.ceil((store.next() - store.floor()) * PART_A_STEP);
  for (let below = store.floor(); store.floor() >= below && below < end;) {
    below = Math.min(end, store.floor() + step);
    if (!await moveReaders(below)) break;
    const { removed, freed } = await store.trim(before, maxBytes, below);
    total.removed += removed;
    total.freed += freed;
  }
  return total;
}
