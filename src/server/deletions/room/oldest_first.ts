/** Deletes from several stores in the order of age, in slices of time, until enough room is free. */
import { YIELD_AFTER_MS } from "../../../config/unwritten_period.ts";
import type { OldData } from "./old_data.ts";

/** A slice is this part of the time that is left to delete. Within it, a store goes at a time. */
const SLICE = 1 / 32;
const SHORTEST_SLICE_MS = 60_000;

export interface RoomRequest<Store> {
  /** The Unix time in ms. */
  now(): number;
  /** Returns the bytes that must still be freed once a running deletion has taken so many rows. */
  lacking(removed: number): number;
  /** Tells of each deletion, which took only data from before that time. */
  deleted(store: Store, count: number, before: number): void;
  /** The store is left out from then on, so that it does not keep the others from yielding. */
  failed(store: Store, error: unknown): void;
}

/** Returns false if room still lacks, although all that may yield is gone. */
export async function deleteOldestFirst<Store extends { readonly old: OldData }>(
  stores: readonly Store[],
  request: RoomRequest<Store>,
): Promise<boolean> {
  const sound = new Set(stores);
  const failing = (store: Store) => (error: unknown) => {
    sound.delete(store);
    request.failed(store, error);
  };
  const isEnough = () => request.lacking(0) <= 0;
  // Ages stay true when the clock is set meanwhile, and times would not.
  for (let periodMs = request.now(); !isEnough();) {
    if (periodMs <= YIELD_AFTER_MS) return false;
    const now = request.now();
    const ages = await Promise.all(Array.from(sound, async (store) => {
      const at = await store.old.oldest(Math.max(1, now - periodMs), now - YIELD_AFTER_MS)
        // Its sweep can cope with records that cannot be read, so it gets the last slice.
        .catch((error) => request.failed(store, error));
      return { store, ageMs: now - (at ?? Infinity) };
    }));
    ages.sort((a, b) => a.ageMs === b.ageMs ? 0 : b.ageMs - a.ageMs);
    const oldestMs = Math.min(periodMs, ages.at(0)?.ageMs ?? 0);
    const sliceMs = Math.max(SHORTEST_SLICE_MS, SLICE * (oldestMs - YIELD_AFTER_MS));
    periodMs = Math.max(YIELD_AFTER_MS, Math.floor(oldestMs - sliceMs));
    for (const { store, ageMs } of ages) {
      // The last slice also takes what a wrong clock has dated.
      if (ageMs <= periodMs && periodMs > YIELD_AFTER_MS) break;
      while (!isEnough()) {
        const count = await store.old.remove(periodMs, request.lacking).catch(failing(store));
        if (!count) break;
        request.deleted(store, count, request.now() - periodMs);
      }
    }
  }
  return true;
}
