/** Keeps the garbage of a start within the memory limit. The account only begins after the start. */
import { collectGarbage } from "./garbage.ts";

/** No garbage is collected while resident memory is below this share of the limit. */
const COLLECT_FROM = 0.7;

/** Garbage is collected again when resident memory has grown by this share of the room left. */
const GROWTH_OF_ROOM = 0.5;

/**
 * The least growth between two collections, as a share of resident memory. Data above the limit has
 * the larger share, so that collections do not take most of the time of such a start.
 */
const LEAST_GROWTH = { withinLimit: 0.03, aboveLimit: 0.25 };

/**
 * Returns a function to call after each piece of stored data has been loaded. The function collects
 * garbage when the process comes near `limit`. It never refuses anything.
 */
export function loadingCollector(
  limit: number,
  resident = () => Deno.memoryUsage().rss,
  collect = collectGarbage,
): () => void {
  let collectAt = COLLECT_FROM * limit;
  return () => {
    if (resident() < collectAt) return;
    collect();
    const used = resident();
    const least = used < limit ? LEAST_GROWTH.withinLimit : LEAST_GROWTH.aboveLimit;
    collectAt = used + Math.max(least * used, GROWTH_OF_ROOM * (limit - used));
  };
}
