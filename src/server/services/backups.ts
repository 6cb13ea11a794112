/** Makes the scheduled backups of SQLite databases, and reports the age of the backups. */
import type { Broker } from "../../broker/broker.ts";
import type { Context } from "../../broker/context.ts";
import type { SqliteProviderConfiguration } from "../../config/configuration.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { type Doubt, doubt, type Problem, warning } from "../../platform/problem.ts";
import type { Family } from "../../platform/exposition.ts";
import { fromMilliseconds, isUndated, toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { backupsAmong } from "../../storage/backup/names.ts";
import { RunningBackup } from "../../storage/backup/running_backup.ts";
import type { Scrape } from "../../operations/stats.ts";
import type { Provider } from "../../storage/contract.ts";
import type { LastBackupRow } from "../../operations/views.ts";
import type { ExaminedBackup } from "../../storage/backup/rotation.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import type { Listener } from "../../listeners/listener.ts";
import { Disks } from "../../operations/history/disks.ts";
import { filesFolderOf } from "../../storage/backup/site_files.ts";
import type { RoomKeeper } from "../deletions/room/room_keeper.ts";
import { LoadedFiles } from "../loaded_files.ts";
import { backsUpFiles } from "../referenced_files.ts";
import { BackupFolder } from "./backup_folder.ts";
import { MissingDatabaseWatch } from "./missing_database.ts";

/**
 * The least delay before the first backup, because clients reconnect and keep the broker busy. A
 * shorter `backup_interval` takes its place.
 */
const AFTER_START_MS = 60_000;

/** The times between the first backups in a folder. */
const EARLY_MS = [10 * 60_000, 3_600_000, 6 * 3_600_000];

/** A failed backup is tried again after this time, or after `backup_interval` if that is shorter. */
const RETRY_MS = 15 * 60_000;

/** How long a stop waits for a cancelled backup to remove its files, which a hung disk never lets it. */
const CLEANING_MS = 3_000;

type BackupContext = Pick<Context, "clock" | "timers" | "log">;

interface BackedUp {
  /** Commits what waits in memory. */
  readonly prepare: () => unknown;
  readonly database: Provider | undefined;
  readonly keeper: RoomKeeper | undefined;
  /** The number of databases that have backups. */
  readonly sharers: number;
  readonly files: LoadedFiles | undefined;
  readonly dataFolders: readonly string[];
}

export class BackupService {
  /** Undefined without `backup_files`. */
  files: LoadedFiles | undefined;
  readonly #schedules: readonly BackupSchedule[];

  constructor(
    providers: readonly SqliteProviderConfiguration[],
    context: BackupContext,
    spawn: (name: string) => Worker,
  ) {
    this.#schedules = providers.map((provider) => new BackupSchedule(provider, context, spawn));
  }

  start(
    broker: Broker,
    started: ConfigurationPair,
    listeners: readonly Listener[],
    keepers?: ReadonlyMap<string, RoomKeeper>,
  ): void {
    if (backsUpFiles(started.configuration)) this.files = new LoadedFiles(started, listeners);
    const disks = new Disks(started.configuration);
    const dataFolders = [...broker.providers.keys()].flatMap((name) => disks.folderOf(name) ?? []);
    for (const schedule of this.#schedules) {
      const { name, backupFiles, backupMayFail } = schedule.provider;
      void schedule.start({
        prepare: () => broker.commitWaiting(),
        database: broker.providers.get(name),
        keeper: keepers?.get(name),
        sharers: this.#schedules.length,
        files: backupFiles ? this.files : undefined,
        dataFolders: backupMayFail ? dataFolders : [],
      });
    }
  }

  /** Cancels running backups, and waits until they no longer read their databases. */
  async stop(): Promise<void> {
    await Promise.all(this.#schedules.map((schedule) => schedule.stop()));
  }

  *problems(): Iterable<Problem | Doubt> {
    for (const { failing, filesFailing, tried, missing, provider: { name } } of this.#schedules) {
      const text = failing
        ? `The last backup of storage ${name} failed; the log says why`
        : `The last backup of storage ${name} has the database, but failed with the configuration and its files; the log says why`;
      if (failing || filesFailing) yield { ...warning("backup", name, text), alert: {} };
      if (!tried) yield doubt("backup", name);
      yield* missing?.problems() ?? [];
    }
  }

  /** Returns undefined if the provider has no scheduled backups. */
  lastOf(provider: string): LastBackupRow | undefined {
    return this.#schedules.find((each) => each.provider.name === provider)?.row;
  }

  get families(): readonly Family<Scrape>[] {
    return [{
      name: "saguin_backup_age_seconds",
      type: "gauge",
      labels: ["provider"],
      help: "Age of the last good scheduled backup; without one, the time since the start.",
      samples: (_scrape, add) => {
        for (const { ageSeconds, provider } of this.#schedules) add(ageSeconds, provider.name);
      },
    }, {
      name: "saguin_backup_failures_total",
      type: "counter",
      labels: ["provider"],
      help: "Scheduled backups that failed.",
      samples: (_scrape, add) => {
        for (const { failures, provider } of this.#schedules) add(failures, provider.name);
      },
    }];
  }
}

class BackupSchedule {
  failures = 0;
  failing = false;
  filesFailing = false;
  tried = false;
  missing: MissingDatabaseWatch | undefined;
  #good: { readonly file: string; readonly hasAge: boolean } | undefined;
  /** The monotonic time at which the last successful backup began. */
  #goodAt: number;
  #timer: Timer | undefined;
  #last: RunningBackup | undefined;
  #source!: BackedUp;
  readonly #folder: BackupFolder;
  #stopped = false;

  constructor(
    readonly provider: SqliteProviderConfiguration,
    private readonly context: BackupContext,
    private readonly spawn: (name: string) => Worker,
  ) {
    this.#goodAt = context.clock.monotonic();
    this.#folder = new BackupFolder(provider.backupDir!, context.timers);
  }

  get ageSeconds(): number {
    return Math.floor((this.context.clock.monotonic() - this.#goodAt) / 1_000);
  }

  get row(): LastBackupRow {
    return {
      backup_file: this.#good?.file ?? null,
      backup_age_seconds: this.#good?.hasAge ? this.ageSeconds : null,
      backup_failing: this.failing,
    };
  }

  async start(source: BackedUp): Promise<void> {
    this.#source = source;
    const beganEmpty = source.database?.beganEmpty === true;
    this.missing = MissingDatabaseWatch.start(this.provider, beganEmpty, this.context, this.spawn);
    const { clock } = this.context;
    const began = clock.monotonic();
    const firstMs = Math.min(AFTER_START_MS, this.provider.backupIntervalMs);
    try {
      this.#plan(Math.max(this.#dueAfter(await this.#folder.list()), firstMs));
      await this.#makeRoom();
    } catch (error) {
      if (!this.provider.backupMayFail) {
        this.#failed(errorText(error));
        return this.#plan(firstMs);
      }
      // A USB disk is often mounted some seconds after the start, which is no failure.
      this.#plan(firstMs, () =>
        this.#folder.demand().then(
          (names) => this.#plan(this.#dueAfter(names, clock.monotonic() - began)),
          (error) => this.#retry(errorText(error)),
        ));
    }
  }

  /** Takes note of the newest backup of earlier runs, and returns the time until the next. */
  #dueAfter(names: readonly string[], runningMs = 0): number {
    const { context: { clock }, provider: { name, backupDir, backupFiles, backupMayFail } } = this;
    const newest = backupsAmong(names, name).at(-1);
    if (newest === undefined) return 0;
    const ageMs = toMilliseconds(clock.wall()) - newest.time;
    // A backup that is dated after this start has an unknown age, so the next backup is due.
    const isEarlier = ageMs >= runningMs;
    this.#good = {
      file: `${backupDir}/${newest.name}`,
      hasAge: isEarlier && !isUndated(fromMilliseconds(newest.time), clock.wall()),
    };
    if (!isEarlier) return 0;
    this.#goodAt = clock.monotonic() - ageMs;
    if (backupFiles && !names.includes(filesFolderOf(newest.name))) return 0;
    const dueMs = Math.max(0, this.#intervalAfter(newest.sequence) - ageMs);
    // The alert of a start without the disk would otherwise last until the next backup.
    if (backupMayFail && dueMs > 0) this.tried = true;
    return dueMs;
  }

  /**
   * A new site gets its tables and users after its first backup, so the next ones come sooner. A
   * backup after every change would instead rotate away the state before a mistake.
   */
  #intervalAfter(sequence: number): number {
    const { backupIntervalMs, backupFiles, backupMayFail } = this.provider;
    const earlyMs = backupFiles || backupMayFail ? EARLY_MS[sequence - 1] : undefined;
    return Math.min(backupIntervalMs, earlyMs ?? Infinity);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#folder.stopWatching();
    this.#last?.cancel("the broker is stopping");
    this.missing?.stop();
    await endsWithin(Promise.all([this.#last?.read, this.missing?.looking]), CLEANING_MS);
  }

  #plan(delayMs: number, step = () => this.#run()): void {
    if (this.#stopped) return;
    this.#timer = this.context.timers.after(delayMs, () => void step());
  }

  async #run(): Promise<void> {
    this.#timer?.cancel();
    this.#folder.stopWatching();
    const { clock, log } = this.context;
    const { name, filePath, backupDir, backupKeep: keep, backupMayFail } = this.provider;
    const { prepare, database, files, dataFolders } = this.#source;
    const check = this.provider.backupCheck;
    const began = clock.monotonic();
    const time = toMilliseconds(clock.wall());
    try {
      // Each further attempt would leave one more thread waiting for the same disk.
      if (this.#last?.busy) throw new Error(`the last backup still waits for ${backupDir}`);
      if (backupMayFail) await this.#folder.demand();
      await this.#makeRoom();
      await prepare();
      if (this.#stopped) return;
      const lastOther = this.missing?.lastOther;
      const target = { provider: name, directory: backupDir!, keep, time, check, lastOther };
      const fault = files?.fault;
      const ofSite = { files: files?.list(), dataFolders };
      this.#last = new RunningBackup(this.spawn, filePath, { ...target, ...ofSite });
      const { file, bytes, sequence, spared = [], hasOthers, filesError = fault } = await this.#last
        .made;
      const ms = Math.round(clock.monotonic() - began);
      this.#goodAt = began;
      this.#good = { file, hasAge: true };
      this.failing = false;
      this.tried = true;
      log.info("made a backup", { provider: name, file, bytes, ms });
      this.filesFailing = filesError !== undefined;
      if (this.filesFailing) {
        log.error("the files of a backup failed", { provider: name, file, error: filesError });
      }
      this.#logSpared(spared);
      // The disk of the backups may have been mounted after the start.
      if (hasOthers) this.missing?.look();
      // The pause is never shorter than the backup, so that slow backups leave the disk some rest.
      this.#plan(Math.max(this.#intervalAfter(sequence!) - ms, ms));
    } catch (error) {
      this.#retry(errorText(error));
      if (this.#last?.sourceDamaged) database?.foundDamage?.(errorText(error));
    }
  }

  /** Has old data yield, so that this backup and the later ones fit. It never rejects. */
  async #makeRoom(): Promise<void> {
    const { keeper, sharers } = this.#source;
    if (!keeper?.hasStores) return;
    const bytes = await this.#folder.capacity(this.provider, sharers);
    if (bytes !== undefined) await keeper.limitForBackups(bytes);
  }

  #retry(error: string): void {
    this.#failed(error);
    this.#plan(Math.min(RETRY_MS, this.provider.backupIntervalMs));
    if (this.provider.backupMayFail && !this.#stopped) this.#folder.watch(() => void this.#run());
  }

  #logSpared(spared: readonly ExaminedBackup[]): void {
    const { context: { log }, provider: { name: provider, backupDir } } = this;
    for (const { name, bytes, error } of spared) {
      const fields = { provider, file: `${backupDir}/${name}`, bytes };
      if (error === undefined) log.info("kept the last backup of another database", fields);
      else log.warn("cannot tell which database a backup belongs to", { ...fields, error });
    }
  }

  #failed(error: string): void {
    if (this.#stopped) return;
    this.failures++;
    this.failing = this.tried = true;
    this.context.log.error("a scheduled backup failed", { provider: this.provider.name, error });
  }
}
