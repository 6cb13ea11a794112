/** Keeps a migration from handing on a channel with a gap as if it were sound. */
import { ownGapsOf } from "../../logs/gaps.ts";
import { BrokenInvariant } from "../../sqlite/errors/damage.ts";

/** Selects the arguments of `demandWholeLog` for each log. */
export const LOG_COUNTS = `SELECT name, next - floor AS owed, (SELECT count(*) FROM records
    WHERE channel = name AND "offset" >= floor AND "offset" < next) AS found
  FROM channels WHERE kind = 'append'`;

/** @throws BrokenInvariant if a channel has fewer records than its counters say */
export function demandWholeLog(name: string, owed: number, found: number): void {
  if (found >= owed || ownGapsOf(name) !== "nowhere") return;
  throw new BrokenInvariant(`channel ${name} misses ${owed - found} of its ${owed} records`);
}
