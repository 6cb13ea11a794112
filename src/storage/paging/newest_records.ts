import type { AppendStore } from "../contract.ts";
import { type Offset, recordSize, type StoredRecord } from "../record.ts";

const PAGE_RECORDS = 512;
const PAGE_BYTES = 1024 * 1024;

interface UnreadLog {
  readonly store: AppendStore;
  /** The records below this offset have not been read yet. */
  end: Offset;
  /** The timestamp of the oldest record read so far, or Infinity before the first read. */
  time: number;
}

/**
 * Reads the newest records of several logs, page by page. The limits `records` and `bytes` apply to
 * all logs together, and the logs with the most recent records get the largest share.
 * @throws StorageFailure
 */
export async function* newestRecords(
  stores: readonly AppendStore[],
  records: number,
  bytes: number,
): AsyncGenerator<StoredRecord> {
  const logs: UnreadLog[] = stores.map((store) => ({ store, end: store.next(), time: Infinity }));
  while (records > 0 && bytes > 0) {
    const unread = logs.filter(({ store, end }) => end > store.floor() && store.bytes() > 0);
    if (unread.length === 0) return;
    const log = unread.reduce((newest, each) => each.time > newest.time ? each : newest);
    const { store, end } = log;
    const fitting = Math.ceil((store.next() - store.floor()) * PAGE_BYTES / store.bytes());
    // The first read of a log only finds out how recent the log is.
    const count = log.time === Infinity ? 1 : Math.min(PAGE_RECORDS, fitting, records);
    log.end = Math.max(store.floor(), end - count);
    for (let from = log.end; from < end;) {
      const page = await store.readFrom(from, end - from, PAGE_BYTES);
      if (page.belowFloor || page.records.length === 0) break;
      for (const { offset, message } of page.records) {
        from = offset + 1;
        if (offset >= end) break;
        log.time = Math.min(log.time, Number(message.timestamp));
        records--;
        bytes -= recordSize(message);
        yield { offset, message };
      }
    }
    // A log whose newest record was erased is still read in whole pages.
    log.time = Math.min(log.time, Number.MAX_VALUE);
  }
}
