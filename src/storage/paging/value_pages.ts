import type { LatestStore } from "../contract.ts";
import { recordSize } from "../record.ts";

const FIRST_PAGE_VALUES = 8;
const PAGE_VALUES = 256;
export const PAGE_BYTES = 1024 * 1024;

/** Yields the values that match `filter`, and holds about `PAGE_BYTES` of them at a time. */
export async function* messagesOf(store: LatestStore, filter: string, deletions: boolean) {
  if (store.size() === 0) return;
  const scan = store.scan(filter, 0, deletions);
  for (let page, most = FIRST_PAGE_VALUES; (page = await scan.next(most)).length > 0;) {
    let largest = 1;
    for (const { message } of page) {
      largest = Math.max(largest, recordSize(message));
      yield message;
    }
    most = Math.max(1, Math.min(PAGE_VALUES, Math.floor(PAGE_BYTES / largest)));
    // A memory store answers at once, so a long scan would otherwise block the event loop.
    await new Promise((resolve) => setImmediate(resolve));
  }
}
