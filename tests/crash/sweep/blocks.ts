/** The blocks of a database and of its log, and the errors that a card can give for one of them. */
import { BLOCK, canFailReads, ERRNO } from "../../support/bad_disk.ts";
import { Random } from "../../support/random.ts";
import type { Fleet } from "./fleet.ts";
import type { Trial } from "./pages.ts";

/** Many steps of a start read a file's first block, so each of so many reads fails in its own trial. */
const READS_OF_FIRST_BLOCK = 12;
/** A start reads any other block of a log at least so often. */
const READS_OF_LOG = 4;

/**
 * Returns the trials for each block of a stopped gateway's file (`db`), and of a killed one's file
 * (`killed`) and log (`wal`). Blocks are counted from 1, as pages are.
 */
export function blockTrials({ gateway, killed }: Fleet, seed: number): Trial[] {
  if (!canFailReads) return [];
  const stopped = { file: Deno.readFileSync(gateway.database), log: undefined };
  const trials: Trial[] = [];
  for (const [owner, { file, log }] of Object.entries({ db: stopped, killed, wal: killed })) {
    const [suffix, { length }] = owner === "wal" ? ["-wal", log!] : ["", file];
    for (let at = 0; at < length; at += BLOCK) {
      const page = `${owner}${at / BLOCK + 1}`;
      const random = new Random(seed + at);
      const error = at === 0 ? "EIO" : random.pick(["EIO", "EIO", "EBADMSG", "EUCLEAN"] as const);
      const add = (damage: "lasting" | "passing", detail = "", more = {}) => {
        const name = `${page}:${damage} (${error}${detail})`;
        const fault = { suffix, at, errno: ERRNO[error], ...more };
        trials.push({ page, owner, damage, name, file: () => file, log, fault });
      };
      add("lasting");
      const skips = at === 0
        ? Array(READS_OF_FIRST_BLOCK).keys()
        : [random.below(owner === "wal" ? READS_OF_LOG : 2)];
      for (const skip of skips) add("passing", ` in read ${skip + 1}`, { skip, times: 1 });
    }
  }
  return trials;
}
