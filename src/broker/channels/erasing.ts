/**
 * Erases the stored messages of selected topics from channels and from the retained store, in small
 * transactions.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { LatestStore } from "../../storage/contract.ts";
import { readAhead } from "../read_ahead.ts";
import type { AppendChannel } from "./append/channel.ts";
import type { Channel } from "./channel.ts";

const RECORDS_A_WRITE = 250;
const BYTES_A_WRITE = 1024 * 1024;
const TO_ERASE = true;

/**
 * Erases the stored messages whose topic matches `filter`. Messages in work queues and messages
 * that are already being delivered are not erased.
 * @return the counts of erased messages: `records` for `append` channels, and `values` for `latest`
 *   channels and retained messages
 * @throws StorageFailure
 */
export async function eraseTopics(
  channels: readonly Channel[],
  retained: LatestStore,
  filter: string,
): Promise<{ records: number; values: number }> {
  const gone = { records: 0, values: await eraseValues(retained, filter) };
  for (const channel of channels) {
    if (channel.kind === "append") gone.records += await eraseRecords(channel, filter);
    if (channel.kind === "latest") gone.values += await eraseValues(channel.store, filter);
  }
  return gone;
}

async function eraseRecords({ store, tail }: AppendChannel, filter: string): Promise<number> {
  const end = store.next();
  let erased = 0;
  for (let from = store.floor(); from < end; await nextTurn()) {
    const read = await store.readMatching(from, [filter], RECORDS_A_WRITE, BYTES_A_WRITE, TO_ERASE);
    from = read.belowFloor ? read.floor : read.next;
    if (read.belowFloor || read.records.length === 0) continue;
    await store.erase(read.records.map(({ offset }) => offset));
    tail.clear();
    readAhead.forget(store);
    erased += read.records.length;
  }
  return erased;
}

/**
 * Erases the values whose topic matches `filter`, and returns how many there were.
 * @throws StorageFailure
 */
export async function eraseValues(store: LatestStore, filter: string): Promise<number> {
  await store.deferred?.commit();
  const scan = store.scan(filter, 0, true, TO_ERASE);
  for (let erased = 0;; await nextTurn()) {
    const values = await scan.next(RECORDS_A_WRITE);
    if (values.length === 0) return erased;
    erased += (await store.removeMany(
      values.map(({ offset, message }) => ({ offset, topic: message.topic })),
    )).removed;
  }
}
