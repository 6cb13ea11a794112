/** Counts the readers whose answers are being sent against the memory limit. */
import { memory, NO_MEMORY } from "../../platform/memory/account.ts";
import type { RecordReader } from "./reader.ts";
import { ReadRefusal } from "./refusals.ts";

const HOLDER = "http_readers";
/** An estimate of the objects of one reader and its answer. */
const READER_BYTES = 4 * 1024;

const readers = new Set<RecordReader>();

memory.add({
  name: HOLDER,
  measure(report) {
    // One user may have many streams, each of which is too small to count as a large owner.
    const sums = new Map<string, number>();
    for (const { bytes, rights: { caller: { user } } } of readers) {
      sums.set(user, (sums.get(user) ?? 0) + READER_BYTES + bytes);
    }
    for (const [user, bytes] of sums) report(bytes, "user", user);
  },
  giveUp() {
    for (const reader of readers) {
      const { user } = reader.rights.caller;
      if (reader.midRecord && memory.isLarge(HOLDER, "user", user)) reader.abandon();
    }
  },
});

/** @throws ReadRefusal if memory is short and the user is among those that hold the most */
export function admitReader(user: string): void {
  if (memory.admitsReceiver(HOLDER, READER_BYTES, "user", user)) return;
  throw new ReadRefusal("unavailable", NO_MEMORY);
}

export function readerOpened(reader: RecordReader): void {
  readers.add(reader);
}

export function readerClosed(reader: RecordReader): void {
  reader.abandon();
  readers.delete(reader);
}
