/** Reports a database that began empty beside the backups of another. It restores nothing itself. */
import { readdir } from "node:fs/promises";
import type { Context } from "../../broker/context.ts";
import type { SqliteProviderConfiguration } from "../../config/configuration.ts";
import { behindLinks } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { type Doubt, doubt, type Problem, warning } from "../../platform/problem.ts";
import { forShell } from "../../platform/text/for_shell.ts";
import { RunningCountdown } from "../../platform/time/running_time.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type EmptyStart, EmptyStartFile } from "../../storage/backup/empty_start.ts";
import { BACKUP_WORKER, backupsAmong } from "../../storage/backup/names.ts";
import {
  type ExaminedBackup,
  firstLargestAndLatest,
  largestOf,
  lastOfOthers,
} from "../../storage/backup/rotation.ts";
import type { BackupSurvey, BackupSurveyRequest } from "../../storage/backup/worker.ts";

const KIND = "missing_database";

const REPORTED_MS = 7 * 86_400_000;

/** So often the folder is listed. The backups are read only if the list has changed. */
const LOOK_EVERY_MS = 5_000;
const RETRY_MS = 60_000;

export class MissingDatabaseWatch {
  /** Resolves when no thread of this watch reads the database. */
  looking: Promise<void> | undefined;
  /** Undefined until the backups have been read. */
  #others: readonly ExaminedBackup[] | undefined;
  #listing: string | undefined;
  #failure: string | undefined;
  #timer: Timer | undefined;
  #isStopped = false;
  readonly #countdown: RunningCountdown;

  /** Returns undefined unless the database began empty, at this start or lately. */
  static start(
    provider: SqliteProviderConfiguration,
    beganEmpty: boolean,
    context: MissingDatabaseWatch["context"],
    spawn: (name: string) => Worker,
  ): MissingDatabaseWatch | undefined {
    const file = new EmptyStartFile(behindLinks(provider.filePath), context.log);
    const known = beganEmpty ? {} : file.read();
    return known && new MissingDatabaseWatch(provider, file, known, context, spawn);
  }

  private constructor(
    private readonly provider: SqliteProviderConfiguration,
    private readonly file: EmptyStartFile,
    private known: EmptyStart,
    private readonly context: Pick<Context, "clock" | "timers" | "log">,
    private readonly spawn: (name: string) => Worker,
  ) {
    const leftMs = Math.min(known.leftMs ?? Infinity, REPORTED_MS);
    const checkpoint = (left: number) => left > 0 ? this.#store() : this.#end();
    this.#countdown = new RunningCountdown(context, leftMs, checkpoint);
    this.look();
  }

  /** The number of the last backup that is known to be of another database. */
  get lastOther(): number | undefined {
    return this.known.lastOther;
  }

  /** True for a new site, which needs neither the file nor further looks. */
  get #isAlone(): boolean {
    return this.#others !== undefined && this.lastOther === undefined;
  }

  *problems(): Iterable<Problem | Doubt> {
    const { name } = this.provider;
    if (this.#others === undefined) yield doubt(KIND, name);
    else if (this.#others.length > 0) {
      yield {
        ...warning(KIND, name, textOf(this.provider, this.#others)),
        alert: { atOnce: true },
      };
    }
  }

  look(): void {
    if (this.#isStopped || this.looking !== undefined) return;
    this.#timer?.cancel();
    this.looking = this.#look().catch((error) => this.#failed(errorText(error))).then(() => {
      this.looking = undefined;
      if (this.#isStopped || this.#isAlone) return;
      const delayMs = this.#failure === undefined ? LOOK_EVERY_MS : RETRY_MS;
      this.#timer = this.context.timers.after(delayMs, () => this.look(), "roughly");
    });
  }

  stop(): void {
    if (!this.#isStopped) this.#store();
    this.#halt();
  }

  async #look(): Promise<void> {
    const { name, filePath: database, backupDir, backupMayFail } = this.provider;
    const names = await namesIn(backupDir!);
    // Its disk may yet be mounted. On other sites, the backups were moved away with their folder.
    if (names === undefined && backupMayFail) return;
    const backups = backupsAmong(names ?? [], name);
    const listing = backups.map(({ name }) => name).join("/");
    if (this.#isStopped || listing === this.#listing && this.#failure === undefined) return;
    const { own, examined } = backups.length === 0
      ? { own: undefined, examined: [] }
      : await survey(this.spawn(BACKUP_WORKER), { database, directory: backupDir!, backups });
    if (this.#isStopped) return;
    // The earlier database is back, or a reset has replaced the one that began empty.
    if (own !== undefined && own !== (this.known.database ?? own)) return this.#end();
    // After a salvage that has lost `meta`, only their numbers tell its backups from the others.
    const upTo = own === undefined ? this.lastOther ?? 0 : Infinity;
    const others = lastOfOthers(examined.filter(({ sequence }) => sequence <= upTo), own);
    const unread = examined.find(({ error }) => error !== undefined);
    if (unread === undefined || others.length > 0) this.#found(firstLargestAndLatest(others), own);
    if (unread !== undefined) throw new Error(`${unread.name}: ${unread.error}`);
    this.#listing = listing;
    this.#failure = undefined;
  }

  #found(others: readonly ExaminedBackup[], database = this.known.database): void {
    if (others.length > 0 && !this.#others?.length) {
      this.context.log.warn("a database began empty beside the backups of another", {
        provider: this.provider.name,
        path: this.provider.filePath,
        backups: others.map(({ name }) => name).join(","),
      });
    }
    this.#others = others;
    const lastOther = others.at(-1)?.sequence ?? -1;
    if (lastOther > (this.lastOther ?? -1)) {
      this.known = { database, lastOther };
      this.#store();
    }
    if (this.#isAlone) this.file.remove();
  }

  #failed(error: string): void {
    if (this.#isStopped || error === this.#failure) return;
    this.#failure = error;
    const provider = this.provider.name;
    this.context.log.warn("cannot tell which database a backup belongs to", { provider, error });
  }

  #store(): void {
    if (!this.#isAlone) this.file.write({ ...this.known, leftMs: this.#countdown.leftMs });
  }

  #end(): void {
    this.#others = [];
    this.#halt();
    this.file.remove();
  }

  #halt(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#countdown.stop();
  }
}

/** Returns undefined if the folder is missing. */
function namesIn(folder: string): Promise<string[] | undefined> {
  return readdir(folder).catch((error) =>
    error.code === "ENOENT" ? undefined : Promise.reject(error)
  );
}

function survey(worker: Worker, request: BackupSurveyRequest): Promise<BackupSurvey> {
  return new Promise<BackupSurvey>((resolve, reject) => {
    worker.onmessage = ({ data }) =>
      "error" in data ? reject(new Error(data.error)) : resolve(data);
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error(event.message));
    };
    worker.postMessage(request);
  }).finally(() => worker.terminate());
}

/** The latest may itself have begun empty, and the largest may be years old, so both are offered. */
function textOf(
  { name, filePath, backupDir }: SqliteProviderConfiguration,
  others: readonly ExaminedBackup[],
): string {
  const restore = (backup: ExaminedBackup) =>
    `run saguin --restore ${forShell(`${backupDir}/${backup.name}`)} ${forShell(filePath)}`;
  const [largest, latest] = [largestOf(others), others.at(-1)!];
  const [whose, which] = others.length === 1
    ? ["backup of an earlier database is", "it"]
    : ["backups of earlier databases are", "the largest"];
  return [
    `Storage ${name} began empty, because its database was missing`,
    `The last ${whose} ${
      others.map(({ name, bytes }) => `${name} (${sizeText(bytes)})`).join(", ")
    }`,
    `To restore ${which}, ${restore(largest)} while the broker is stopped`,
    ...latest === largest ? [] : [`For the latest, ${restore(latest)} instead`],
    "A restore discards newer data, so first check that the database's disk is mounted",
    "If you meant to start empty, move all earlier backups away",
  ].join(". ");
}

function sizeText(bytes: number): string {
  const kib = Math.ceil(bytes / 1024);
  return kib < 1024 ? `${kib} KiB` : `${(kib / 1024).toFixed(1)} MiB`;
}
