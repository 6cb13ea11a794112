/** Makes one backup, or reads the existing ones, on a thread. The thread that started it copies the files. */
import { removeIfThere } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { collectGarbage } from "../../platform/memory/garbage.ts";
import {
  backUp,
  type CopyCheck,
  type CopyProgress,
  type CopySummary,
  removePartial,
  surelyFits,
} from "./copy.ts";
import { type BackupName, backupName, backupsAmong } from "./names.ts";
import { createdAtOf, examineBackups } from "./origins.ts";
import { type ExaminedBackup, expendable, lastOfOthers, rotate } from "./rotation.ts";
import { SALVAGE_ADVICE, showsDamage } from "../sqlite/errors/damage.ts";
import { PARTIAL } from "../opening/unfinished.ts";
import { failsCheck } from "../damage/check/lasting_findings.ts";
import { pauseThread } from "../damage/files/second_read.ts";

interface ScheduledTarget {
  readonly provider: string;
  readonly directory: string;
  /** How many backups remain in the directory, the new one included, besides the spared ones. */
  readonly keep: number;
  /** The start time in Unix milliseconds, for the file name. */
  readonly time: number;
  readonly check: CopyCheck;
  /** The number of the last backup that is known to be of another database. */
  readonly lastOther?: number;
}

export interface BackupRequest {
  readonly database: string;
  readonly target: string | ScheduledTarget;
  /** Shared memory. The broker sets the first element to 1 to cancel the backup. */
  readonly cancelled: Int32Array;
  /** Shared memory, as the busy thread gets no messages. 1 asks for a garbage collection. */
  readonly collect: Int32Array;
}

export interface MadeBackup extends CopySummary {
  readonly file: string;
  /** The backups that stay beyond `keep`. */
  readonly spared?: readonly ExaminedBackup[];
  /** True if the directory has a backup of another database. */
  readonly hasOthers?: boolean;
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
  | { readonly copy: readonly [source: string, partial: string, bytes: number] }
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
  const make = async (file: string) => ({ file, ...await backUp(database, file, progress, check) });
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

/** A failure leaves at least `keep` of the older backups. */
async function makeNext(
  database: string,
  { provider, directory, keep, time, lastOther }: ScheduledTarget,
  make: (file: string) => Promise<MadeBackup>,
  checking: (part: string) => void,
): Promise<MadeBackup> {
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
  const unfinished = names.filter((name) => name.includes(PARTIAL))
    .map((name) => name.slice(0, name.lastIndexOf(PARTIAL)));
  for (const { name } of backupsAmong(unfinished, provider)) {
    removePartial(`${directory}/${name}${PARTIAL}`);
  }
  const older = backupsAmong(names, provider);
  const last = older.at(-1)?.sequence ?? 0;
  // A gap keeps a salvage without `meta` from passing for the other database.
  const sequence = last + (last === lastOther && createdAtOf(database) === undefined ? 2 : 1);
  const next = { name: backupName(provider, sequence, time), sequence, time };
  const left = makeRoom(database, directory, older, keep);
  const made = await make(`${directory}/${next.name}`);
  const all = examineBackups(directory, [...left, next], () => checking("the older backups"));
  const { spared, removed } = rotate(all, keep);
  for (const { name } of removed) removeIfThere(`${directory}/${name}`);
  return { ...made, spared, hasOthers: lastOfOthers(all, all.at(-1)!.database).length > 0 };
}

/** Spared backups must not end all backups to a disk that was sized for `keep`. Returns those that stay. */
function makeRoom(
  database: string,
  directory: string,
  older: readonly BackupName[],
  keep: number,
): readonly BackupName[] {
  if (older.length <= keep || surelyFits(database, directory)) return older;
  let left = older;
  for (const { name } of expendable(examineBackups(directory, older), keep)) {
    removeIfThere(`${directory}/${name}`);
    left = left.filter((each) => each.name !== name);
    if (surelyFits(database, directory)) break;
  }
  return left;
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
