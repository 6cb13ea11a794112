/**
 * Carries out `on_damage` for one database, and tells of what was set aside. Only a start salvages,
 * under the provider's lock. A running broker notes the damage and stops, unless it would come back
 * no better.
 */
import { basename, dirname } from "node:path/posix";
import { inodeAt, removeIfThere } from "../../../platform/files.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import { type Problem, warning } from "../../../platform/problem.ts";
import type { Timers } from "../../../platform/time/timers.ts";
import { lookAt } from "../../migrate/steps/places.ts";
import { keepDamagedLog, KEPT_LOG, RESTORE_ADVICE } from "../salvage/damaged_file.ts";
import { type IgnoredCommits, isEmptied, neverHadLog } from "../files/log_file.ts";
import { StorageDamaged } from "../../sqlite/errors/damage.ts";
import { sizeOf } from "../../sqlite/workers/connection/connection.ts";
import {
  type LossReport,
  MOST_SALVAGES,
  NO_INODE,
  obstacleAtStart,
  readHistory,
  type SalvageHistory,
  writeHistory,
} from "./history.ts";
import { commitSwap, nextKeptFolder, prepareSwap, settleSwap } from "./swap.ts";
import { FileSystemFailure } from "../files/blocks.ts";
import { repeatingAfterPause } from "../files/second_read.ts";
import { suggestsFailedRead } from "../../sqlite/errors/result_codes.ts";

/** After so much running time the counts begin again, and the alert may end. */
const REMEMBERED_MS = 86_400_000;
const REVIEW_MS = 600_000;

/** Up to this size, a check delays a start by no more than some seconds on an SD card. */
const QUICKLY_CHECKED_BYTES = 64 * 1024 * 1024;

export interface RecoveryOptions {
  readonly provider: string;
  readonly path: string;
  readonly holdsUsers?: boolean;
  /** True for `on_damage: keep`. */
  readonly keeps?: boolean;
  readonly log: Log;
  readonly timers: Timers;
  /** Writes the new database, and returns a text that says what was lost. */
  salvage(target: string): Promise<string>;
  /** Resolves to true if the database passes the check of `--check-storage`. */
  isSound?(): Promise<boolean>;
  /** Returns true if a quick look shows that nothing can be read, and the broker may begin empty. */
  wouldReset?(): boolean;
  /** Returns the reason if a quick look shows that a salvage would be refused. */
  foresee(): string | undefined;
  /** Stops the broker in order, with the status of a failure. */
  restart(why: Error): void;
  /** True while an alert may not have got through. */
  isCutOff(): boolean;
}

/** A stop signal has ended a salvage. The next start begins it again. */
export class SalvageInterrupted extends Error {}

export class Recovery {
  #remembered: SalvageHistory | undefined;
  #isOpen = false;
  #sawDamage = false;
  /** True if only SQLite has reported that damage, in the words that it also has for a failed read. */
  #mayHavePassed = false;
  #hasTried = false;
  /** What has kept this start from checking or salvaging the file. */
  #fileSystemFailure: FileSystemFailure | undefined;
  /** Why the damaged file is still in use. */
  #obstacle: string | undefined;

  constructor(private readonly options: RecoveryOptions) {}

  /** The first use must be under the provider's lock. */
  get #history(): SalvageHistory {
    if (this.#remembered !== undefined) return this.#remembered;
    const { path } = this.options;
    const history = readHistory(path);
    const reports = history.reports.filter(({ kept }) => lookAt(`${dirname(path)}/${kept}`));
    this.#remembered = { ...history, reports };
    return this.#remembered;
  }

  /** Call it before `open`. `lost` says why the log is not used. */
  reportForeignLog(folder: string, lost: string): void {
    const { reports, attempts } = this.#history;
    const report = { kept: basename(folder), lost, isOfLog: true };
    // The running time is counted from an attempt, and the report lasts as long as one is remembered.
    const lasting = { attempts: attempts || 1, ranMs: 0 };
    this.#saveOrWarn({ reports: [report, ...reports].slice(0, MOST_SALVAGES), ...lasting });
  }

  /** Call it before `open`. */
  reportMissingLog(): void {
    this.#saveOrWarn({ sinceMissingLogMs: 0 });
  }

  /** Salvages before `attempt` if damage is known, or between two calls if the first meets it. */
  async open(attempt: () => Promise<void>, ignored: IgnoredCommits = "none"): Promise<void> {
    const { path, keeps } = this.options;
    if (keeps) {
      await attempt();
      const { reports, sinceMissingLogMs } = this.#history;
      if (reports.length > 0 || sinceMissingLogMs !== undefined) this.#reviewLater();
      return;
    }
    if (ignored === "lost") this.#saveOrWarn({ sinceLostCommitsMs: 0 });
    if (ignored !== "none") {
      await repeatingAfterPause(() => keepDamagedLog(path)).catch((error) => this.#warn(error));
    }
    if (this.#history.damaged !== NO_INODE && !this.#sawDamage) {
      // Lost commits fail no check.
      await this.#clearIfSound(lookAt(path + KEPT_LOG) !== undefined);
    }
    const isKnownDamaged = this.#sawDamage || this.#history.damaged !== NO_INODE ||
      (isEmptied(path) && this.#wouldReset());
    if (isKnownDamaged) await this.salvageOnce();
    try {
      await attempt();
    } catch (error) {
      if (!this.#sawDamage) throw error;
      const isSound = await this.salvageOnce();
      if (!isSound) throw this.#fileSystemFailure ?? this.#advised(error);
      await attempt();
    }
    this.#isOpen = true;
    if (this.#sawDamage) this.#restartIfUseful();
    this.#reviewLater();
  }

  /**
   * Returns true if the file was replaced, or has turned out to be sound. Call it within `open`, while
   * no connection has the file.
   */
  async salvageOnce(): Promise<boolean> {
    if (this.options.keeps || this.#hasTried) return false;
    if (this.#mayHavePassed && await this.#clearIfSound()) return true;
    if (this.#fileSystemFailure !== undefined) return false;
    this.#hasTried = true;
    return await this.#salvage();
  }

  /**
   * Forgets the damage and returns true if the file passes its check. The disk may have been away,
   * or somebody may have copied a sound database over the damaged one.
   */
  async #clearIfSound(hasLostCommits = false): Promise<boolean> {
    const { provider, path, log, isSound } = this.options;
    // An empty file passes for a new database.
    if (sizeOf(path) <= 1) return false;
    // A large file that stays in use must not delay every start.
    const staysDamaged = hasLostCommits ||
      sizeOf(path) > QUICKLY_CHECKED_BYTES && this.#obstacleAtStart() !== undefined;
    try {
      if (staysDamaged && !await repeatingAfterPause(() => neverHadLog(path))) return false;
      if (!await isSound?.()) return false;
    } catch (error) {
      if (!(error instanceof FileSystemFailure)) throw error;
      this.#leaveToNextStart(error);
      return false;
    }
    log.info("a database that was damaged now passes its check", { provider, path });
    if (this.#history.damaged !== NO_INODE) this.#saveOrWarn({ damaged: NO_INODE, failure: "" });
    this.#sawDamage = false;
    return true;
  }

  /** Nothing is counted, or a disk that is away for some starts would use up all salvages. */
  #leaveToNextStart(failure: FileSystemFailure, counts: Partial<SalvageHistory> = {}): void {
    this.#fileSystemFailure = failure;
    this.#hasTried = true;
    this.#saveOrWarn({ ...counts, failure: failure.message });
    this.#leaveDamaged(failure.message);
  }

  /** What to do instead, if this start has learnt that a salvage by hand would not help. */
  get advice(): string | undefined {
    if (this.#fileSystemFailure !== undefined) {
      return "the file may be sound, so check the disk and its mount, and start again";
    }
    return this.#obstacle?.includes(RESTORE_ADVICE) ? RESTORE_ADVICE : undefined;
  }

  #advised(error: unknown): unknown {
    return error instanceof StorageDamaged ? new StorageDamaged(error.reason, this.advice) : error;
  }

  #wouldReset(): boolean {
    return this.options.wouldReset?.() ?? false;
  }

  #obstacleAtStart(): string | undefined {
    return obstacleAtStart(this.options.path, this.#history, this.#wouldReset());
  }

  foundDamage(error = ""): void {
    this.#mayHavePassed = suggestsFailedRead(error);
    this.#sawDamage = true;
    if (this.#isOpen) this.#restartIfUseful();
  }

  *problems(): Iterable<Problem> {
    // A broker that stands by does not have the lock yet.
    if (this.#remembered === undefined) return;
    const { provider, holdsUsers } = this.options;
    const { reports } = this.#history;
    const parts: string[] = [];
    if (this.#history.sinceLostCommitsMs !== undefined && !this.options.keeps) {
      parts.push(`Storage ${provider} lost the last commits of a damaged -wal; cannot tell which`);
    }
    if (this.#history.sinceMissingLogMs !== undefined) {
      parts.push(
        `Storage ${provider} began without its -wal file, and lacks the newest commits that were in it. ` +
          "Never move or copy the database without that file, and never delete it",
      );
    }
    if (holdsUsers && parts.length > 0) {
      parts.push("Check the run-time users, since a deleted one could be back");
    }
    const says = (of: readonly LossReport[]) =>
      [of.map((report) => sentencesOf(provider, report)).join(". Earlier: "), ...parts]
        .filter(Boolean).join(". ");
    if (reports.length + parts.length > 0) {
      const problem = warning("salvage", provider, says(reports.map(withOnlyCounts)));
      yield { ...problem, namingText: says(reports), alert: { atOnce: true } };
    }
    if (this.#obstacle !== undefined) {
      const namingText = `Storage ${provider} is damaged and is not salvaged: ${this.#obstacle}`;
      // The error of a failed salvage may quote a row.
      const { failure } = this.#history;
      const text = failure ? namingText.replace(failure, "the log says why") : namingText;
      yield { ...warning("not_salvaged", provider, text), namingText, alert: {} };
    }
  }

  /** Returns true if the file was replaced. */
  async #salvage(): Promise<boolean> {
    const { provider, path, log } = this.options;
    const { reports, salvages, attempts } = this.#history;
    const hasBegun = this.#begin(() => this.#obstacleAtStart());
    if (!hasBegun) return false;
    log.info("a damaged database is being salvaged", { provider, path });
    const kept = nextKeptFolder(path);
    let lost: string;
    try {
      lost = await this.options.salvage(prepareSwap(path));
      // A start drops this report if a kill has prevented the swap, since its folder is missing.
      this.#save({ reports: [{ kept: basename(kept), lost }, ...reports].slice(0, MOST_SALVAGES) });
      commitSwap(path);
    } catch (error) {
      if (error instanceof SalvageInterrupted) throw error;
      settleSwap(path);
      if (error instanceof FileSystemFailure) {
        this.#leaveToNextStart(error, { reports, attempts });
        return false;
      }
      this.#saveOrWarn({ reports, salvages: salvages + 1, failure: errorText(error) });
      this.#leaveDamaged(errorText(error));
      return false;
    }
    settleSwap(path);
    log.warn("a damaged database was salvaged", { provider, path, kept, lost });
    this.#saveOrWarn({ salvages: salvages + 1, damaged: NO_INODE, failure: "" });
    this.#sawDamage = false;
    return true;
  }

  #restartIfUseful(): void {
    const { path, foresee, restart } = this.options;
    const obstacle = () =>
      this.#history.failure || this.#obstacleAtStart() ||
      (this.#wouldReset() ? undefined : foresee());
    const hasBegun = this.#begin(obstacle);
    if (hasBegun) restart(new Error(`storage ${path} is damaged, and the next start salvages it`));
  }

  /** Notes the damage for later starts. Returns true if an attempt may begin, and is counted. */
  #begin(findObstacle: () => string | undefined): boolean {
    let obstacle: string | undefined;
    try {
      obstacle = findObstacle();
      const damaged = inodeAt(this.options.path) ?? NO_INODE;
      if (!obstacle) this.#save({ damaged, attempts: this.#history.attempts + 1, ranMs: 0 });
      else if (damaged !== this.#history.damaged) this.#save({ damaged });
    } catch (error) {
      obstacle ??= errorText(error);
    }
    if (obstacle) this.#leaveDamaged(obstacle);
    return !obstacle;
  }

  #leaveDamaged(why: string): void {
    const { provider, path, log } = this.options;
    if (why !== this.#obstacle) {
      log.error("a damaged database is not salvaged", { provider, path, why });
    }
    this.#obstacle = why;
  }

  #reviewLater(): void {
    this.options.timers.after(REVIEW_MS, () => {
      this.#reviewLater();
      this.#ageLoss("sinceLostCommitsMs");
      this.#ageLoss("sinceMissingLogMs");
      this.#ageAttempts();
      // The broker has run without the lost commits, so they must not prevent a later salvage.
      this.#orWarn(() => removeIfThere(this.options.path + KEPT_LOG));
      // The disk may have room by now.
      if (this.#obstacle !== undefined) this.#restartIfUseful();
    }, "roughly");
  }

  #ageLoss(key: "sinceLostCommitsMs" | "sinceMissingLogMs"): void {
    const since = this.#history[key];
    if (since === undefined) return;
    if (since < REMEMBERED_MS) this.#saveOrWarn({ [key]: since + REVIEW_MS });
    else if (!this.options.isCutOff()) this.#saveOrWarn({ [key]: undefined });
  }

  /** The counts are forgotten first. The reports follow when their alert can have got through. */
  #ageAttempts(): void {
    const { attempts, ranMs, reports, failure } = this.#history;
    if (attempts === 0) {
      if (reports.length > 0 && !this.options.isCutOff()) this.#saveOrWarn({ reports: [] });
    } else if (ranMs < REMEMBERED_MS) {
      this.#saveOrWarn({ ranMs: ranMs + REVIEW_MS });
    } else {
      // While the damaged file is in use, its failure keeps the broker from stopping for it again.
      this.#saveOrWarn({ attempts: 0, salvages: 0, failure: this.#obstacle ? failure : "" });
    }
  }

  #save(change: Partial<SalvageHistory>): void {
    this.#remembered = { ...this.#history, ...change };
    writeHistory(this.options.path, this.#history);
  }

  #saveOrWarn(change: Partial<SalvageHistory>): void {
    this.#orWarn(() => this.#save(change));
  }

  #orWarn(remember: () => void): void {
    try {
      remember();
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    const { provider, log } = this.options;
    log.warn("cannot write the history of salvages", { provider, error: errorText(error) });
  }
}

/** A report begins with the counts of lost records and rows. What follows may name clients. */
const COUNTS =
  /^(?:(?:^|; )(?:(?:channel|table) \S+: lost (?:at least )?\d|no loss was found)[^;]*)+/;

function withOnlyCounts(report: LossReport): LossReport {
  if (report.isOfLog) return report;
  return { ...report, lost: COUNTS.exec(report.lost)?.[0] ?? "its lost.txt says what was lost" };
}

function sentencesOf(provider: string, { kept, lost, isOfLog }: LossReport): string {
  return isOfLog
    ? `Storage ${provider} began without the commits of a -wal file, because ${lost}. That file is in ${kept}`
    : `Storage ${provider} was damaged and is salvaged: ${lost}. The old file is in ${kept}`;
}
