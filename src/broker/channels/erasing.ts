/**
 * Erases the stored messages of selected topics from channels and from the retained store, in small
 * transactions.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { LatestStore } from "../../storage/contract.ts";
import { eraseValues } from "../../storage/paging/emptying.ts";
import { MOST_FILTERS } from "../../storage/index/selector.ts";
import type { Offset } from "../../storage/record.ts";
import { DEAD_LETTER_SUFFIX, deadLetterFiltersOf } from "../../topics/dead_letter.ts";
import { type OffsetRanges, sizeOf, unite } from "../../storage/logs/offset_ranges.ts";
import { readAhead } from "../read_ahead.ts";
import type { AppendChannel } from "./append/channel.ts";
import type { Channel } from "./channel.ts";
import { Erasures } from "../erasures.ts";

export { eraseValues };

const RECORDS_A_WRITE = 250;
const BYTES_A_WRITE = 1024 * 1024;
const TO_ERASE = true;

export interface ErasedCounts {
  records: number;
  /** Those of `latest` channels, and retained messages. */
  values: number;
}

/**
 * Erases the stored messages whose topic matches `filter`. Messages in work queues and messages
 * that are already being delivered are not erased.
 * @throws StorageFailure
 */
export async function eraseTopics(
  channels: readonly Channel[],
  retained: LatestStore,
  filter: string,
): Promise<ErasedCounts> {
  const gone = { records: 0, values: await eraseForReaders(retained, filter) };
  for (const channel of channels) {
    if (channel.kind === "latest") gone.values += await eraseForReaders(channel.store, filter);
    if (channel.kind !== "append") continue;
    const erased = await eraseRecords(channel, filter);
    gone.records += sizeOf(erased);
    for (const queue of channels) {
      if (queue.kind !== "queue" || queue.deadLetters !== channel) continue;
      await queue.unresolved.closeErased(erased);
    }
  }
  return gone;
}

/** Erases values, and keeps readers from sending the copies that they hold. */
function eraseForReaders(store: LatestStore, filter: string): Promise<number> {
  return Erasures.during(store, [filter], async (reached) => {
    await store.deferred?.commit();
    const end = store.next();
    const erased = await eraseValues(store, filter);
    reached(end);
    return erased;
  });
}

/** A channel that is not configured holds no records in memory. */
type ErasedLog = Pick<AppendChannel, "store"> & Partial<Pick<AppendChannel, "erased">>;

/**
 * A dead letter is also erased if `filter` matches the topic of its job.
 * @throws StorageFailure
 */
export async function eraseRecords(log: ErasedLog, filter: string): Promise<OffsetRanges> {
  const { store } = log;
  const isOfQueue = store.channel.endsWith(DEAD_LETTER_SUFFIX);
  const all = isOfQueue ? deadLetterFiltersOf(filter) : [filter];
  const end = store.next();
  const erased: [Offset, Offset][] = [];
  while (all.length > 0) {
    const some = all.splice(0, MOST_FILTERS);
    await Erasures.during(store, some, async (reached) => {
      for (let from = store.floor(); from < end; await nextTurn()) {
        const read = await store.readMatching(from, some, RECORDS_A_WRITE, BYTES_A_WRITE, TO_ERASE);
        from = read.belowFloor ? read.floor : read.next;
        if (read.belowFloor || read.records.length === 0) continue;
        const offsets = read.records.map(({ offset }) => offset);
        await eraseOffsets(log, offsets, reached);
        for (const offset of offsets) {
          if (erased.at(-1)?.[1] === offset) erased.at(-1)![1]++;
          else erased.push([offset, offset + 1]);
        }
      }
    });
  }
  return unite(erased, []);
}

/**
 * Erases the records of a range of offsets, whatever their topics.
 * @throws StorageFailure
 */
export function eraseRange(log: ErasedLog, [first, end]: OffsetRanges[number]): Promise<void> {
  return Erasures.during(log.store, ["#"], async (reached) => {
    for (let from = first; (from = Math.max(from, log.store.floor())) < end; await nextTurn()) {
      const length = Math.min(RECORDS_A_WRITE, end - from);
      await eraseOffsets(log, Array.from({ length }, (_, i) => from + i), reached);
      from += length;
    }
  }, first);
}

async function eraseOffsets(
  log: ErasedLog,
  offsets: readonly Offset[],
  reached: (below: Offset) => void,
): Promise<void> {
  await log.store.erase(offsets);
  const below = offsets.at(-1)! + 1;
  reached(below);
  log.erased?.(below);
  readAhead.forget(log.store);
}
