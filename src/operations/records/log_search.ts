/**
 * Finds the records on either side of an offset, in an `append` channel or a queue. A search ends
 * after `SEARCH_MS` however few records match, and says where the next one goes on.
 */
import { Pace } from "../../platform/async/pace.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { AppendStore, QueueStore } from "../../storage/contract.ts";
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import { matchesAny } from "../../storage/index/selector.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";

export const SEARCH_MS = 1_000;

const PAGE_RECORDS = 256;
const PAGE_BYTES = 256 * 1024;

export type OrderedStore = AppendStore | QueueStore;

/**
 * Yields the matching records from `from` up to `end` in pages, each with the offset that follows it.
 * A page can be empty. Erased records are left out.
 * @param filters undefined for all records
 * @throws StorageFailure
 */
export async function* pagesOf(
  store: OrderedStore,
  from: Offset,
  end: Offset,
  filters?: readonly string[],
  most = PAGE_RECORDS,
): AsyncGenerator<{ readonly records: StoredRecord[]; readonly next: Offset }> {
  while (from < end) {
    const max = Math.min(most, PAGE_RECORDS, end - from);
    const page = await readPage(store, from, filters, max);
    from = Math.min(page.next, end);
    const records = page.records.filter(({ offset, message: { topic } }) =>
      offset < end && topic !== ERASED_TOPIC
    );
    yield { records, next: from };
  }
}

async function readPage(
  store: OrderedStore,
  from: Offset,
  filters: readonly string[] | undefined,
  max: number,
): Promise<{ readonly records: readonly StoredRecord[]; readonly next: Offset }> {
  const after = (records: readonly StoredRecord[]) => (records.at(-1)?.offset ?? Infinity) + 1;
  if (store.kind === "queue") {
    const jobs = await store.read(from, max, PAGE_BYTES);
    const records = jobs.filter(({ message }) => !filters || matchesAny(filters, message.topic));
    return { records, next: after(jobs) };
  }
  if (filters !== undefined) {
    const page = await store.readMatching(from, filters, max, PAGE_BYTES);
    return page.belowFloor ? { records: [], next: page.floor } : page;
  }
  const page = await store.readFrom(from, max, PAGE_BYTES);
  if (page.belowFloor) return { records: [], next: page.floor };
  return { records: page.records, next: after(page.records) };
}

export interface RecordChoice<Row> {
  readonly filters: readonly string[] | undefined;
  /** Decides on a record that matches the filters. */
  shows(record: StoredRecord): boolean;
  /** Converts a record at once, because its payload may be too large to keep. */
  rowOf(record: StoredRecord): Row;
}

export interface FoundRows<Row> {
  /** The row that is nearest to the start of the search comes first. */
  readonly rows: Row[];
  /** The border between the offsets that were searched and the others. */
  readonly reached: Offset;
  /** False if the time ran out before there were enough rows. */
  readonly complete: boolean;
}

/** @throws StorageFailure */
export async function searchForwards<Row>(
  store: OrderedStore,
  [from, end]: readonly [Offset, Offset],
  count: number,
  { filters, shows, rowOf }: RecordChoice<Row>,
  clock: Clock,
  deadline = clock.monotonic() + SEARCH_MS,
): Promise<FoundRows<Row>> {
  const rows: Row[] = [];
  const pace = new Pace(clock);
  for await (const { records, next } of pagesOf(store, from, end, filters, Math.max(count, 16))) {
    for (const record of records.filter(shows)) {
      rows.push(rowOf(record));
      if (rows.length === count) return { rows, reached: record.offset + 1, complete: true };
    }
    if (next < end && clock.monotonic() > deadline) return { rows, reached: next, complete: false };
    await pace.yieldIfDue();
  }
  return { rows, reached: end, complete: true };
}

/**
 * A store reads only forwards, so the search moves back in windows. They grow while few records match,
 * and shrink when one has more records than are needed.
 * @throws StorageFailure
 */
export async function searchBackwards<Row extends { readonly offset: Offset }>(
  store: OrderedStore,
  before: Offset,
  count: number,
  choice: RecordChoice<Row>,
  clock: Clock,
): Promise<FoundRows<Row>> {
  const deadline = clock.monotonic() + SEARCH_MS;
  const rows: Row[] = [];
  let end = before;
  for (let size = count; end > store.floor() && rows.length < count;) {
    // The first window is always read to its end, so that each search gets somewhere.
    const until = end === before ? Infinity : deadline;
    if (clock.monotonic() > until) return { rows, reached: end, complete: false };
    const start = Math.max(store.floor(), end - size);
    const window = await searchForwards(store, [start, end], count + 1, choice, clock, until);
    if (window.reached < end) size = Math.max(count, Math.floor((end - start) / 4));
    else {
      rows.push(...window.rows.reverse());
      end = start;
      size *= 4;
    }
  }
  if (rows.length > count) end = rows[count - 1].offset;
  return { rows: rows.slice(0, count), reached: end, complete: true };
}
