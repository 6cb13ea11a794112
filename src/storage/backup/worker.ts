/** Makes one backup, or reads the existing ones, on a thread. The thread that started it copies the files. */
import { errorText } from "../../platform/log/log.ts";
import { collectGarbage } from "../../platform/memory/garbage.ts";
import { backUp, type CopyCheck, type CopyProgress } from "./copy.ts";
import type { UsedPages } from "./free_pages.ts";
import type { BackupName } from "./names.ts";
import { createdAtOf, examineBackups } from "./origins.ts";
import type { ExaminedBackup } from "./rotation.ts";
import { type MadeBackup, makeNext, type ScheduledTarget } from "./scheduled.ts";
import { SALVAGE_ADVICE, showsDamage } from "../sqlite/errors/damage.ts";
import { failsCheck } from "../damage/check/lasting_findings.ts";
import { pauseThread } from "../damage/files/second_read.ts";

export interface BackupRequest {
  readonly database: string;
  readonly target: string | ScheduledTarget;
  /** Shared memory. The broker sets the first element to 1 to cancel the backup. */
  readonly cancelled: Int32Array;
  /** Shared memory, as the busy thread gets no messages. 1 asks for a garbage collection. */
  readonly collect: Int32Array;
}

export interface BackupSurveyRequest {
  readonly database: string;
  readonly directory: string;
  readonly backups: readonly BackupName[];
}

export interface BackupSurvey {
  /** The `created_at` of the database in use, unless a salvage has lost it. */
  readonly own: string | undefined;
  readonly examined: readonly ExaminedBackup[];
}

/** `copy` asks for the files to be copied, and its answer is null or the text of an error. */
export type BackupNews =
  | {
    readonly copy: readonly [
      source: string,
      partial: string,
      bytes: number,
      keepFree: number,
      used?: UsedPages,
    ];
  }
  | { readonly compacting: number }
  | { readonly checking: string }
  | { readonly collected: true }
  | { readonly made: MadeBackup }
  | { readonly error: string; readonly sourceDamaged?: boolean };

export async function answerBackup(
  { database, target, cancelled, collect }: BackupRequest,
  scope: Worker,
): Promise<void> {
  const tell = (news: BackupNews) => scope.postMessage(news);
  const heedBroker = () => {
    if (Atomics.load(cancelled, 0) !== 0) throw new Error("the backup was cancelled");
    if (Atomics.exchange(collect, 0, 0) === 0) return;
    collectGarbage();
    tell({ collected: true });
  };
  let isCopied = false;
  const progress: CopyProgress = {
    inBroker: typeof target !== "string",
    copied: heedBroker,
    checking(part) {
      isCopied = true;
      heedBroker();
      tell({ checking: part });
    },
    copyFiles: (...copy) =>
      new Promise((resolve, reject) => {
        scope.onmessage = ({ data }) => data === null ? resolve() : reject(new Error(data));
        tell({ copy });
      }),
  };
  const check = typeof target === "string" ? "checksums" : target.check;
  const compacting = (bytes: number) => tell({ compacting: bytes });
  const make = async (file: string, keepFree = 0, compacts = false) => ({
    file,
    ...await backUp(
      database,
      file,
      { ...progress, keepFree, ...compacts && { compacting } },
      check,
    ),
  });
  try {
    const making = typeof target === "string"
      ? make(target)
      : makeNext(database, target, make, (checking) => tell({ checking }));
    tell({ made: await making });
  } catch (error) {
    const isSuspect = (isCopied || showsDamage(error)) && Atomics.load(cancelled, 0) === 0;
    if (isSuspect && hasDamage(database, check)) {
      tell({ error: `${errorText(error)}; ${SALVAGE_ADVICE}`, sourceDamaged: true });
    } else tell({ error: errorText(error) });
  }
}

/** Asks SQLite about the source itself, because a bad copy can be the fault of the backup's disk. */
function hasDamage(path: string, check: CopyCheck): boolean {
  const name = check === "pages" ? "quick_check" : "integrity_check";
  if (!failsCheck(path, name)) return false;
  pauseThread();
  return failsCheck(path, name);
}

export function answerSurvey(
  { database, directory, backups }: BackupSurveyRequest,
  scope: Worker,
): void {
  try {
    const own = createdAtOf(database);
    scope.postMessage({ own, examined: examineBackups(directory, backups) } satisfies BackupSurvey);
  } catch (error) {
    scope.postMessage({ error: errorText(error) });
  }
}
