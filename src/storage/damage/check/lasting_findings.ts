/** Checks a database so that a read which fails only once is no finding. It blocks the thread. */
import { behindLinks } from "../../../platform/files.ts";
import { isLocked } from "../../../platform/locked_files.ts";
import { SALVAGE_ADVICE, showsDamage } from "../../sqlite/errors/damage.ts";
import { mayPass } from "../../sqlite/errors/result_codes.ts";
import { openInPlace, pragma } from "../../sqlite/workers/connection/connection.ts";
import { BadBlocks } from "../files/disk.ts";
import { pauseThread } from "../files/second_read.ts";
import { checkDatabase } from "./check_database.ts";
import type { CheckedCounts, CheckReport } from "./report.ts";

class Suspicion extends Error {}

/**
 * Reads every block, also those of free pages, and then does what `checkDatabase` does. At its first
 * finding it pauses and begins again.
 * @param beforeSecondCheck may throw to save the second check
 * @throws FileSystemFailure, or an Error if the file cannot be opened
 */
export function checkPatiently(
  path: string,
  report: CheckReport,
  beforeSecondCheck = () => {},
): CheckedCounts {
  const real = behindLinks(path);
  const unreadable = (isLocked(real) ? [] : ["", "-wal"])
    .flatMap((suffix) => new BadBlocks(real, suffix).sentences);
  for (const sentence of unreadable) report.finding(`${sentence}; ${SALVAGE_ADVICE}`);
  if (unreadable.length > 0) return checkDatabase(path, report);
  try {
    const notes: string[] = [];
    const counts = checkDatabase(path, {
      ...report,
      finding() {
        throw new Suspicion();
      },
      note: (sentence) => void notes.push(sentence),
    });
    for (const sentence of notes) report.note(sentence);
    return counts;
  } catch (error) {
    if (!(error instanceof Suspicion) && !mayPass(error)) throw error;
  }
  pauseThread();
  beforeSecondCheck();
  return checkDatabase(path, report);
}

/** Asks only SQLite, which stops at its first finding. So it is safe beside open connections. */
export function failsCheck(path: string, name: "quick_check" | "integrity_check"): boolean {
  try {
    using database = openInPlace(behindLinks(path));
    return pragma(database, `${name}(1)`)[name] !== "ok";
  } catch (error) {
    return showsDamage(error);
  }
}
