/** Adds the topics of a log's older records, and those of a queue's jobs, to the topic tree. */
import type { Channel } from "../../broker/channels/channel.ts";
import { Pace } from "../../platform/async/pace.ts";
import { ageOf, type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { recordSize, type StoredRecord } from "../../storage/record.ts";
import { type OrderedStore, pagesOf } from "../records/log_search.ts";
import type { SeenTopics } from "./seen.ts";

/** The limits of all channels together. A log can be far too large to read it for a list. */
const MOST_RECORDS = 100_000;
const MOST_READ_BYTES = 32 * 1024 * 1024;
/** The growth of the tree is limited too, which leaves its memory to the topics that are in use. */
const MOST_TREE_BYTES = 8 * 1024 * 1024;

const WINDOW = 256;
/** A read counts as this many records more, so that a log of erased records has a limit too. */
const READ_RECORDS = 16;

/**
 * Reads the channels in turns, each from its newest record back. Returns the names of those that were
 * not read to their start.
 */
export async function addOlderTopics(
  channels: readonly Channel[],
  seen: SeenTopics,
  clock: Clock,
): Promise<string[]> {
  const unread = new Map<string, AsyncGenerator<readonly StoredRecord[]>>();
  for (const { name, store } of channels) {
    if (store.kind !== "latest") unread.set(name, backwards(store));
  }
  const pace = new Pace(clock);
  const fullAt = seen.bytes + MOST_TREE_BYTES;
  const failed: string[] = [];
  let records = 0;
  let bytes = 0;
  while (unread.size > 0) {
    for (const [name, pages] of unread) {
      if (records >= MOST_RECORDS || bytes >= MOST_READ_BYTES || seen.bytes >= fullAt) {
        return [...failed, ...unread.keys()];
      }
      records += READ_RECORDS;
      let page;
      try {
        page = await pages.next();
      } catch (error) {
        // Damage in an old record must not take the list of topics away.
        if (!(error instanceof StorageFailure)) throw error;
        failed.push(name);
      }
      if (page?.done !== false) unread.delete(name);
      for (const { message } of page?.value ?? []) {
        const { topic, payload, timestamp } = message;
        records++;
        bytes += recordSize(message);
        if (seen.topics.has(topic)) continue;
        const ageSeconds = toMilliseconds(ageOf(timestamp, clock.wall())) / 1_000;
        if (!seen.stored(topic, payload, ageSeconds)) return [...failed, ...unread.keys()];
      }
      await pace.yieldIfDue();
    }
  }
  return failed;
}

/** Yields the records newest first. A window that is more than one page is tried again smaller. */
async function* backwards(store: OrderedStore): AsyncGenerator<readonly StoredRecord[]> {
  let end = store.next();
  let size = WINDOW;
  while (end > store.floor()) {
    const start = Math.max(store.floor(), end - size);
    const { records, next } = (await pagesOf(store, start, end).next()).value!;
    if (next < end) size = Math.ceil((end - start) / 4);
    else {
      end = start;
      if (size < WINDOW || records.length < WINDOW / 2) size *= 2;
      yield records.reverse();
    }
  }
}
