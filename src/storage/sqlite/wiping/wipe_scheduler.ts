import { inodeAt, removeIfThere } from "../../../platform/files.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import type { Timers } from "../../../platform/time/timers.ts";
import type { WipeProgress } from "./wiper.ts";

/** An empty file with this ending tells the next start that a wipe was not finished. */
export const WIPE_DUE = ".wipe-due";

/** A wipe reads the whole file, so an answer waits for it only up to this size. */
const AWAITED_BYTES = 32 * 1024 * 1024;

/** Between two wipes of a larger file, the disk rests so many times as long as the first has taken. */
const REST_FACTOR = 4;

/** Each try holds up publishes for a moment, so the pause doubles from the first to the longest. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 600_000;

/** A query or a small backup is over before the pause has grown to this. */
const WARNED_PAUSE_MS = 60_000;

interface WipeSchedulerOptions {
  readonly provider: string;
  readonly filePath: string;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  fileBytes(): number;
  /** @param writes true if reads must pause meanwhile */
  step(writes: boolean): Promise<WipeProgress>;
}

/** Decides when `Wiper` takes its steps. The deletions that come during one wipe share the next. */
export class WipeScheduler {
  /** Resolves when the wipe that has not begun yet is done or held up. */
  #wanted: PromiseWithResolvers<void> | undefined;
  #running: Promise<void> | undefined;
  #endPause: (() => void) | undefined;
  #isNoted: boolean;
  #closed = false;
  /** Why a wipe has failed, or has been held up for long. */
  obstacle: string | undefined;

  constructor(private readonly options: WipeSchedulerOptions) {
    this.#isNoted = inodeAt(options.filePath + WIPE_DUE) !== undefined;
  }

  /** Begins again what the last run has not finished. */
  start(): void {
    if (this.#isNoted) void this.request();
  }

  /** Resolves when the wipe is done, or is sure to follow even after a restart. It never rejects. */
  request(): Promise<void> {
    const { promise } = this.#wanted ??= Promise.withResolvers();
    const isAwaited = this.#isSmall && !this.#closed;
    if (isAwaited) this.#endPause?.();
    else this.#note();
    if (!this.#closed) this.#running ??= this.#run();
    return isAwaited ? promise : Promise.resolve();
  }

  /** A small file is wiped to its end, unless something is in the way. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#endPause?.();
    await this.#running;
  }

  get #isSmall(): boolean {
    return this.options.fileBytes() <= AWAITED_BYTES;
  }

  async #run(): Promise<void> {
    const { log, provider } = this.options;
    for (let wanted; (wanted = this.#wanted) !== undefined;) {
      this.#wanted = undefined;
      const busyMs = await this.#wipe(() => {
        this.#note();
        for (const each of [wanted, this.#wanted]) each?.resolve();
        this.#wanted &&= Promise.withResolvers();
      });
      if (busyMs === undefined) break;
      if (this.#wanted === undefined && this.#isNoted) {
        this.#removeNote();
        log.info("deleted data is wiped from the database file", { provider });
      }
      wanted.resolve();
      if (!this.#isSmall) await this.#pause(REST_FACTOR * busyMs);
    }
    this.#running = undefined;
  }

  /**
   * Returns the time that the steps took, or undefined if the provider closes first.
   * @param postponed called whenever nobody should wait for the wipe any longer
   */
  async #wipe(postponed: () => void): Promise<number | undefined> {
    const { clock } = this.options;
    let busyMs = 0;
    let pauseMs = FIRST_PAUSE_MS;
    for (let next = "write" as WipeProgress; next !== "done";) {
      if (this.#closed && (!this.#isSmall || next === "blocked")) return void postponed();
      const began = clock.monotonic();
      let failure: string | undefined;
      next = await this.options.step(next !== "search").catch((error) => {
        failure = errorText(error);
        return "blocked" as const;
      });
      busyMs += clock.monotonic() - began;
      if (next !== "blocked") {
        pauseMs = FIRST_PAUSE_MS;
        continue;
      }
      postponed();
      if (this.obstacle === undefined && (failure !== undefined || pauseMs >= WARNED_PAUSE_MS)) {
        this.obstacle = failure ?? "a backup or another program keeps a transaction open";
        this.#warn(this.obstacle);
      }
      await this.#pause(pauseMs);
      pauseMs = Math.min(LONGEST_PAUSE_MS, 2 * pauseMs);
    }
    this.obstacle = undefined;
    return busyMs;
  }

  async #pause(ms: number): Promise<void> {
    if (this.#closed) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.options.timers.after(ms, resolve);
    this.#endPause = resolve;
    await promise;
    timer.cancel();
  }

  /** An empty file needs no block, so a full disk usually takes it. */
  #note(): void {
    if (this.#isNoted) return;
    this.#isNoted = true;
    try {
      Deno.writeFileSync(this.options.filePath + WIPE_DUE, new Uint8Array(), { mode: 0o640 });
    } catch (error) {
      this.#warn(errorText(error));
    }
  }

  #removeNote(): void {
    this.#isNoted = false;
    try {
      removeIfThere(this.options.filePath + WIPE_DUE);
    } catch (error) {
      // The next start then only wipes once more.
      this.options.log.debug("the note of a wipe stays", { error: errorText(error) });
    }
  }

  #warn(error: string): void {
    const { log, provider, filePath: path } = this.options;
    log.warn("deleted data is not yet wiped from the database file", { provider, path, error });
  }
}
