/** Looks at a database's first block and at its log before a start opens them for writing. */
import { errorText, type Log } from "../../../platform/log/log.ts";
import { StorageDamaged } from "../../sqlite/errors/damage.ts";
import { isDamaged } from "../../sqlite/errors/result_codes.ts";
import { sizeOf } from "../../sqlite/workers/connection/connection.ts";
import { BLOCK_BYTES, demandReadable } from "./blocks.ts";
import { demandDisk } from "./disk.ts";
import { foldAdoptedLog, hasForeignLog, isLeftToSqlite } from "./foreign_log.ts";
import { type IgnoredCommits, needsLog } from "./log_file.ts";
import { warnOfDamagedLog, warnOfUnreadableLog } from "../salvage/damaged_file.ts";
import { BEFORE_SECOND_READ_MS, repeatingAfterPause } from "./second_read.ts";

/** One of these blocks can cost all data or all commits, and no client waits yet. */
const PAUSES_MS = [BEFORE_SECOND_READ_MS, 800, 2_000];

export interface FirstLook {
  readonly ignored: IgnoredCommits;
  /** Set if a block stays unreadable on a disk that works. */
  readonly damage?: StorageDamaged;
  /** False if the damage hides whether the log is this database's, so that SQLite must not use it. */
  readonly mayOpen: boolean;
  /** Set if the file has the mark that it needs its log. */
  readonly neededLog?: "present" | "missing";
}

/**
 * The caller holds the provider's lock, and has no connection to the database.
 * @throws FileSystemFailure
 */
export async function firstLook(
  path: string,
  provider: string,
  log: Log,
  setForeignLogAside: () => void,
): Promise<FirstLook> {
  let mayOpen = false;
  let tries = 0;
  const look = () => {
    // The disk must answer before and after the last try, or that may have met an outage.
    if (tries++ === PAUSES_MS.length) demandDisk(path);
    readIfAllowed(path, BLOCK_BYTES);
    if (hasForeignLog(path)) setForeignLogAside();
    mayOpen = true;
    readIfAllowed(`${path}-wal`);
    const ignored = warnOfDamagedLog(path, provider, log);
    if (ignored !== "lost") foldAdoptedLog(path);
    return { ignored, neededLog: neededLogOf(path) };
  };
  try {
    return { ...await repeatingAfterPause(look, PAUSES_MS), mayOpen };
  } catch (error) {
    if (!isDamaged(error)) throw error;
    demandDisk(path);
    const damage = new StorageDamaged(`storage ${path} is damaged: ${errorText(error)}`);
    return {
      ignored: mayOpen ? warnOfUnreadableLog(path, provider, log) : "none",
      damage,
      mayOpen,
    };
  }
}

function neededLogOf(path: string): FirstLook["neededLog"] {
  try {
    if (sizeOf(path) === 0 || !needsLog(path)) return undefined;
    // A program that has only read the database since may have left an empty log.
    return sizeOf(`${path}-wal`) > 0 ? "present" : "missing";
  } catch (error) {
    if (!isLeftToSqlite(error)) throw error;
  }
}

function readIfAllowed(path: string, end?: number): void {
  try {
    demandReadable(path, end);
  } catch (error) {
    if (!isLeftToSqlite(error)) throw error;
  }
}
