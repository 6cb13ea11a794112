/** Gives the three types of channel one way to find a time, and the records around an offset. */
import type { Channel } from "../../broker/channels/channel.ts";
import { firstSince } from "../../broker/channels/future_records.ts";
import { HttpError } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import { adjustForClockStep, type Clock, type Nanoseconds } from "../../platform/time/clock.ts";
import type { LatestStore, QueueStore } from "../../storage/contract.ts";
import { FirstFew } from "../../platform/first_few.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import {
  type FoundRows,
  type RecordChoice,
  searchBackwards,
  searchForwards,
} from "./log_search.ts";
import { firstDeathSince } from "../../broker/channels/queue/dead_letter_search.ts";
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";

/** Values are stored by topic, so their order is known only when all that match have been read. */
const VALUES_MS = 5_000;
/** The values with this many offsets below the wanted one are tried first. */
const NEAR_OFFSETS = 2_048;
const PAGE_VALUES = 256;
const PAGE_BYTES = 256 * 1024;

export interface RecordNeighbours<Row> {
  /** The rows below the offset. */
  readonly older: FoundRows<Row>;
  /** The rows from the offset on. */
  readonly newer: FoundRows<Row>;
}

/**
 * Returns up to `olderCount` and `newerCount` rows.
 * @throws StorageFailure
 */
export async function neighboursOf<Row extends { readonly offset: Offset }>(
  { store }: Channel,
  offset: Offset,
  [olderCount, newerCount]: readonly [number, number],
  choice: RecordChoice<Row>,
  clock: Clock,
): Promise<RecordNeighbours<Row>> {
  if (store.kind === "latest") {
    const counts = [olderCount, newerCount] as const;
    // A store leaves out low offsets much faster than it hands their values over.
    const from = olderCount === 0 ? offset : offset - NEAR_OFFSETS;
    const near = await valuesAround(store, offset, Math.max(0, from), counts, choice, clock);
    if (olderCount === 0) return { ...near, older: nothingAt(offset) };
    if (from <= store.floor() || near.older.reached > 0 || !near.older.complete) return near;
    return await valuesAround(store, offset, 0, counts, choice, clock);
  }
  const end = store.next();
  return {
    older: olderCount
      ? await searchBackwards(store, offset, olderCount, choice, clock)
      : nothingAt(offset),
    newer: newerCount
      ? await searchForwards(store, [offset, end], newerCount, choice, clock)
      : nothingAt(offset),
  };
}

function nothingAt(offset: Offset): FoundRows<never> {
  return { rows: [], reached: offset, complete: true };
}

/** Looks only at the values from the offset `from` on. */
async function valuesAround<Row extends { readonly offset: Offset }>(
  store: LatestStore,
  offset: Offset,
  from: Offset,
  [olderCount, newerCount]: readonly [number, number],
  choice: RecordChoice<Row>,
  clock: Clock,
): Promise<RecordNeighbours<Row>> {
  const older = new FirstFew<Row>(olderCount + 1, (a, b) => b.offset - a.offset);
  const newer = new FirstFew<Row>(newerCount + 1, (a, b) => a.offset - b.offset);
  const complete = await visitValues(store, from, choice, clock, (record) => {
    const [side, count] = record.offset < offset ? [older, olderCount] : [newer, newerCount];
    const furthest = side.values().at(count)?.offset ?? Infinity;
    if (Math.abs(record.offset - offset) < Math.abs(furthest - offset)) {
      side.add(choice.rowOf(record));
    }
  });
  const below = older.values();
  const above = newer.values();
  return {
    older: {
      rows: below.slice(0, olderCount),
      reached: below.length > olderCount ? below[olderCount].offset + 1 : 0,
      complete,
    },
    newer: {
      rows: above.slice(0, newerCount),
      reached: above[newerCount]?.offset ?? Infinity,
      complete,
    },
  };
}

/** Returns false if the time ran out. */
async function visitValues(
  store: LatestStore,
  from: Offset,
  { filters, shows }: Omit<RecordChoice<unknown>, "rowOf">,
  clock: Clock,
  visit: (record: StoredRecord) => void,
): Promise<boolean> {
  const pace = new Pace(clock);
  const deadline = clock.monotonic() + VALUES_MS;
  const scan = store.scan(filters?.[0] ?? "#", from, false);
  for (let page; (page = await scan.next(PAGE_VALUES, PAGE_BYTES)).length > 0;) {
    page.filter(shows).forEach(visit);
    if (clock.monotonic() > deadline) return false;
    await pace.yieldIfDue();
  }
  return true;
}

/**
 * Returns the first offset that was stored at or after `time`, or else the end of the channel. A dead
 * letter was stored when it died.
 * @throws HttpError or StorageFailure
 */
export async function offsetAtTime(
  { store }: Channel,
  time: Nanoseconds,
  choice: RecordChoice<unknown>,
  clock: Clock,
): Promise<Offset> {
  if (store.kind === "queue") return await jobAtTime(store, time);
  if (store.kind === "append") {
    if (store.channel.endsWith(DEAD_LETTER_SUFFIX)) {
      return (await firstDeathSince(store, clock, time)).offset;
    }
    const { offset, found } = await firstSince(store, clock, time);
    return found ? offset : store.next();
  }
  let first = store.next();
  const complete = await visitValues(store, 0, choice, clock, ({ offset, message }) => {
    if (adjustForClockStep(message.timestamp) >= time) first = Math.min(first, offset);
  });
  if (complete) return first;
  throw new HttpError(
    409,
    "the channel has too many values to find a time; give a narrower filter",
  );
}

/** A queue has no index of times. If its times go back, this finds one of the places that fit. */
async function jobAtTime(store: QueueStore, time: Nanoseconds): Promise<Offset> {
  let low = store.floor();
  let high = store.next();
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const [job] = await store.read(middle, 1, 1);
    if (job === undefined || adjustForClockStep(job.message.timestamp) >= time) high = middle;
    else low = job.offset + 1;
  }
  return low;
}
