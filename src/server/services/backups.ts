/** Makes the scheduled backups of SQLite databases, and reports the age of the backups. */
import { readdir } from "node:fs/promises";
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
import { MissingDatabaseWatch } from "./missing_database.ts";

/**
 * The least delay before the first backup, because clients reconnect and keep the broker busy. A
 * shorter `backup_interval` takes its place.
 */
const AFTER_START_MS = 60_000;

/** A failed backup is tried again after this time, or after `backup_interval` if that is shorter. */
const RETRY_MS = 15 * 60_000;

/** How long a stop waits for a cancelled backup to remove its files, which a hung disk never lets it. */
const CLEANING_MS = 3_000;

type BackupContext = Pick<Context, "clock" | "timers" | "log">;

export class BackupService {
  readonly #schedules: readonly BackupSchedule[];

  constructor(
    providers: readonly SqliteProviderConfiguration[],
    context: BackupContext,
    spawn: (name: string) => Worker,
  ) {
    this.#schedules = providers.map((provider) => new BackupSchedule(provider, context, spawn));
  }

  /** @param prepare commits what waits in memory, before each backup */
  start(prepare?: () => unknown, opened?: ReadonlyMap<string, Provider>): void {
    for (const schedule of this.#schedules) {
      void schedule.start(prepare, opened?.get(schedule.provider.name));
    }
  }

  /** Cancels running backups, and waits until they no longer read their databases. */
  async stop(): Promise<void> {
    await Promise.all(this.#schedules.map((schedule) => schedule.stop()));
  }

  *problems(): Iterable<Problem | Doubt> {
    for (const { failing, tried, missing, provider: { name } } of this.#schedules) {
      const text = `The last backup of storage ${name} failed; the log says why`;
      if (failing) yield { ...warning("backup", name, text), alert: {} };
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
  tried = false;
  missing: MissingDatabaseWatch | undefined;
  #good: { readonly file: string; readonly hasAge: boolean } | undefined;
  /** The monotonic time at which the last successful backup began. */
  #goodAt: number;
  #timer: Timer | undefined;
  #last: RunningBackup | undefined;
  #prepare: (() => unknown) | undefined;
  #source: Provider | undefined;
  #stopped = false;

  constructor(
    readonly provider: SqliteProviderConfiguration,
    private readonly context: BackupContext,
    private readonly spawn: (name: string) => Worker,
  ) {
    this.#goodAt = context.clock.monotonic();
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

  async start(prepare?: () => unknown, source?: Provider): Promise<void> {
    this.#source = source;
    this.#prepare = prepare;
    const beganEmpty = source?.beganEmpty === true;
    this.missing = MissingDatabaseWatch.start(this.provider, beganEmpty, this.context, this.spawn);
    const { clock } = this.context;
    const { name, backupDir, backupIntervalMs } = this.provider;
    let dueMs = 0;
    try {
      const names = readdir(backupDir!);
      if (!await endsWithin(names, AFTER_START_MS)) throw new Error(`${backupDir} does not answer`);
      const newest = backupsAmong(await names, name).at(-1);
      const ageMs = toMilliseconds(clock.wall()) - (newest?.time ?? Infinity);
      this.#good = newest && {
        file: `${backupDir}/${newest.name}`,
        hasAge: ageMs >= 0 && !isUndated(fromMilliseconds(newest.time), clock.wall()),
      };
      // A backup that is dated in the future has an unknown age, so the next backup is due.
      if (ageMs >= 0) {
        this.#goodAt = clock.monotonic() - ageMs;
        dueMs = backupIntervalMs - ageMs;
      }
    } catch (error) {
      this.#failed(errorText(error));
    }
    this.#plan(Math.max(dueMs, Math.min(AFTER_START_MS, backupIntervalMs)));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#last?.cancel("the broker is stopping");
    this.missing?.stop();
    await endsWithin(Promise.all([this.#last?.read, this.missing?.looking]), CLEANING_MS);
  }

  #plan(delayMs: number): void {
    if (this.#stopped) return;
    this.#timer = this.context.timers.after(delayMs, () => void this.#run());
  }

  async #run(): Promise<void> {
    const { clock, log } = this.context;
    const { name, filePath, backupDir, backupKeep: keep, backupIntervalMs } = this.provider;
    const check = this.provider.backupCheck;
    const began = clock.monotonic();
    const time = toMilliseconds(clock.wall());
    try {
      // Each further attempt would leave one more thread waiting for the same disk.
      if (this.#last?.busy) throw new Error(`the last backup still waits for ${backupDir}`);
      await this.#prepare?.();
      if (this.#stopped) return;
      const lastOther = this.missing?.lastOther;
      const target = { provider: name, directory: backupDir!, keep, time, check, lastOther };
      this.#last = new RunningBackup(this.spawn, filePath, target);
      const { file, bytes, spared = [], hasOthers } = await this.#last.made;
      const ms = Math.round(clock.monotonic() - began);
      this.#goodAt = began;
      this.#good = { file, hasAge: true };
      this.failing = false;
      this.tried = true;
      log.info("made a backup", { provider: name, file, bytes, ms });
      this.#logSpared(spared);
      // The disk of the backups may have been mounted after the start.
      if (hasOthers) this.missing?.look();
      // The pause is never shorter than the backup, so that slow backups leave the disk some rest.
      this.#plan(Math.max(backupIntervalMs - ms, ms));
    } catch (error) {
      this.#failed(errorText(error));
      if (this.#last?.sourceDamaged) this.#source?.foundDamage?.(errorText(error));
      this.#plan(Math.min(RETRY_MS, backupIntervalMs));
    }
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
