/** Deletes the entries of a store in small transactions, so that publishes can run in between. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { LatestStore, QueueStore } from "../contract.ts";
import type { Message } from "../record.ts";
import type { AnyStore } from "../opening/unconfigured.ts";

const ENTRIES_A_WRITE = 250;
const BYTES_A_READ = 1024 * 1024;
const TO_ERASE = true;

/**
 * Each transaction leaves the store consistent.
 * @throws StorageFailure
 */
export async function emptyStore(store: AnyStore): Promise<void> {
  if (store.kind === "append") await store.trim(0n, 0);
  else if (store.kind === "latest") await eraseValues(store, "#");
  else await discardJobs(store, () => true);
}

/**
 * Erases the values whose topic matches `filter`, and returns how many there were.
 * @param isChosen limits them further, at the cost of reading each one whole
 * @throws StorageFailure
 */
export async function eraseValues(
  store: LatestStore,
  filter: string,
  isChosen?: (message: Message) => boolean,
): Promise<number> {
  await store.deferred?.commit();
  const scan = store.scan(filter, 0, true, isChosen === undefined && TO_ERASE);
  for (let erased = 0;; await nextTurn()) {
    const values = await scan.next(ENTRIES_A_WRITE);
    if (values.length === 0) return erased;
    erased += (await store.removeMany(
      values.filter(({ message }) => isChosen?.(message) ?? true).map(({ offset, message }) => ({
        offset,
        topic: message.topic,
      })),
    )).removed;
  }
}

/**
 * Deletes the jobs whose topic is chosen, and returns how many there were.
 * @throws StorageFailure
 */
export async function discardJobs(
  store: QueueStore,
  isChosen: (topic: string) => boolean,
): Promise<number> {
  for (let from = 0, discarded = 0;; await nextTurn()) {
    const jobs = await store.read(from, ENTRIES_A_WRITE, BYTES_A_READ);
    if (jobs.length === 0) return discarded;
    from = jobs.at(-1)!.offset + 1;
    const chosen = jobs.filter(({ message }) => isChosen(message.topic));
    const outcomes = await Promise.all(chosen.map(({ offset }) => store.discard(offset)));
    discarded += outcomes.filter(Boolean).length;
  }
}
