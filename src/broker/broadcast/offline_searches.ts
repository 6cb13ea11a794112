import { Fifo } from "../../platform/fifo.ts";
import type { LatestStore } from "../../storage/contract.ts";

/** Work that reads retained messages for an offline session. */
export interface OfflineSearch {
  /** Does the work. The promise never rejects. */
  searchOffline(): Promise<void>;
}

const waiting = new WeakMap<LatestStore, Fifo<OfflineSearch>>();

/**
 * Runs `search` after the earlier searches in `store`, and never before the caller has returned.
 * One search runs at a time, so that offline sessions do not delay the reads of connected clients.
 */
export function searchInTurn(store: LatestStore, search: OfflineSearch): void {
  const known = waiting.get(store);
  if (known !== undefined) return known.push(search);
  const searches = new Fifo<OfflineSearch>();
  waiting.set(store, searches);
  searches.push(search);
  queueMicrotask(async () => {
    while (searches.length > 0) await searches.shift()!.searchOffline();
    waiting.delete(store);
  });
}
