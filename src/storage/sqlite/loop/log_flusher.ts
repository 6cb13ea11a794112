import { errorText, type Log } from "../../../platform/log/log.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import { type Flushes, FlushFailed, StorageFailure } from "../../contract.ts";

/**
 * The flush of rows that have waited is put off this long, so that it also covers their rollups on
 * a slow machine. It is the longest `flush_interval`.
 */
const DEFERRED_FLUSH_MS = 1_000;

/**
 * Bounds the pause between two flushes to a part of the last one's time. A timer is too coarse for the
 * pause after a quicker flush.
 */
const PAUSE = { ofFlush: 0.5, leastMs: 1, mostMs: 20 };

export interface SyncedFile {
  syncData(): Promise<void>;
  close(): void;
}

interface Waiter {
  readonly commit: number;
  /** The number of answers that wait. */
  readonly promises: number;
  then(failure: StorageFailure | undefined): void;
}

interface LogFlusherOptions {
  readonly provider: string;
  readonly filePath: string;
  /** The `-wal` file, which is opened once and stays open. */
  readonly file: SyncedFile;
  readonly intervalMs: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /**
   * Recovers from a failed fsync of the write-ahead log, by running a checkpoint and syncing the
   * database file. Calls `done` with true on success. Repeating the fsync is not enough. After a
   * failure, the operating system may never write the affected blocks.
   */
  recover(done: (recovered: boolean) => void): void;
}

/**
 * Flushes SQLite's write-ahead log to disk with fsync. A flush runs periodically while there are
 * new commits, and at once if a caller waits for it (the setting `acknowledge: synced`). It runs on
 * the runtime's thread pool, so it blocks neither the event loop nor the writer thread.
 */
export class LogFlusher implements Flushes {
  #committed = 0;
  #flushed = 0;
  /** The number of the last commit of each state that `wrote` has named. */
  readonly #lastCommits = new WeakMap<object, number>();
  #running = false;
  #timer: Timer | undefined;
  #deferredTimer: Timer | undefined;
  #waiting: Waiter[] = [];
  /** The sum of the waiters' promises. */
  #promises = 0;
  /** The callers of `afterNext`, oldest first. */
  #watching: { readonly commit: number; then(): void }[] = [];
  #beganAt = 0;
  #pause: { readonly timer: Timer; readonly promises: number } | undefined;
  #failing = false;
  /**
   * The monotonic time in ms of the oldest commit that is not flushed, or undefined if all are
   * flushed.
   */
  #unflushedSince: number | undefined;
  /**
   * The time of the oldest commit that the running disk flush does not cover, in monotonic
   * milliseconds.
   */
  #newerSince: number | undefined;
  #closed = false;

  failures = 0;

  constructor(private readonly options: LogFlusherOptions) {}

  /** @param deferred true if nobody was promised anything that the commit holds */
  committed(deferred = false): void {
    this.#committed++;
    const { clock } = this.options;
    this.#unflushedSince ??= clock.monotonic();
    if (this.#running) this.#newerSince ??= clock.monotonic();
    if (!deferred) return this.#arm();
    this.#deferredTimer ??= this.options.timers.after(DEFERRED_FLUSH_MS, () => {
      this.#deferredTimer = undefined;
      this.#flush();
    });
  }

  /**
   * Calls `then` once all commits so far are on disk. Callbacks run in the order in which they were
   * registered.
   */
  whenFlushed(then: (failure: StorageFailure | undefined) => void, promises = 1): void {
    if (this.#flushed >= this.#committed) then(undefined);
    else this.#wait(this.#committed, then, promises);
  }

  afterNext(then: () => void): void {
    if (this.#flushed >= this.#committed) then();
    else this.#watching.push({ commit: this.#committed, then });
  }

  all(): Promise<void> | undefined {
    return this.#upTo(this.#committed);
  }

  wrote(state: object): void {
    this.#lastCommits.set(state, this.#committed);
  }

  /** State from before the start may be what a killed broker left unflushed, so it needs one flush. */
  of(state: object): Promise<void> | undefined {
    return this.#upTo(this.#lastCommits.get(state) ?? Math.min(1, this.#committed));
  }

  #upTo(commit: number): Promise<void> | undefined {
    if (this.#flushed >= commit) return undefined;
    return new Promise((resolve, reject) =>
      this.#wait(commit, (failure) => failure ? reject(failure) : resolve())
    );
  }

  #wait(commit: number, then: Waiter["then"], promises = 1): void {
    if (this.#closed) return then(this.#failure("it is closed"));
    this.#waiting.push({ commit, promises, then });
    this.#promises += promises;
    if (this.#promises >= (this.#pause?.promises ?? 0)) this.#flush();
  }

  /** 0 if every commit is flushed. */
  get unflushedMs(): number {
    if (this.#unflushedSince === undefined) return 0;
    return this.options.clock.monotonic() - this.#unflushedSince;
  }

  get failing(): boolean {
    return this.#failing;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#deferredTimer?.cancel();
    this.#pause?.timer.cancel();
    this.options.file.close();
    for (const { then } of this.#waiting.splice(0)) then(this.#failure("it is closed"));
  }

  #arm(): void {
    if (this.#timer !== undefined || this.#closed) return;
    this.#timer = this.options.timers.after(this.options.intervalMs, () => {
      this.#timer = undefined;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#running || this.#closed || this.#flushed >= this.#committed) return;
    this.#endPause();
    // This flush covers the commits that the timer was for, and the next one gets a whole interval.
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#beganAt = this.options.clock.monotonic();
    this.#running = true;
    const commit = this.#committed;
    if (this.#failing) {
      this.options.recover((recovered) => this.#ended(commit, recovered ? undefined : NOT_YET));
      return;
    }
    this.options.file.syncData().then(
      () => this.#ended(commit, undefined),
      (error) => this.#ended(commit, error),
    );
  }

  #ended(commit: number, error: unknown): void {
    this.#running = false;
    const newerSince = this.#newerSince;
    this.#newerSince = undefined;
    if (this.#closed) return;
    if (error === undefined) {
      this.#flushed = commit;
      this.#failing = false;
      this.#unflushedSince = newerSince;
    } else this.#failed(error);
    const failure = error === undefined || error instanceof StorageFailure
      ? error
      : this.#failure(errorText(error));
    if (error === undefined) this.#pauseForAnswered();
    // Callers that began to wait during this flush are covered by the next one.
    const covered = this.#waiting.filter((waiter) => waiter.commit <= commit);
    this.#waiting = this.#waiting.filter((waiter) => waiter.commit > commit);
    for (const { promises } of covered) this.#promises -= promises;
    const watching = this.#watching.findLastIndex((each) => each.commit <= this.#flushed) + 1;
    for (const { then } of this.#watching.splice(0, watching)) then();
    for (const { then } of covered) then(failure);
    if (this.#flushed >= this.#committed) return;
    if (this.#waiting.length === 0 || error !== undefined) this.#arm();
    else if (this.#pause === undefined) this.#flush();
  }

  /**
   * Clients that are answered now send their next publishes at once. The next flush waits for those, or
   * a window that has once come in two parts would need two flushes for ever.
   */
  #pauseForAnswered(): void {
    const { clock, timers } = this.options;
    const ms = Math.min((clock.monotonic() - this.#beganAt) * PAUSE.ofFlush, PAUSE.mostMs);
    if (this.#promises < 2 || ms < PAUSE.leastMs) return;
    const timer = timers.after(ms, () => {
      this.#endPause();
      if (this.#waiting.length > 0) this.#flush();
    });
    this.#pause = { timer, promises: this.#promises };
  }

  #endPause(): void {
    this.#pause?.timer.cancel();
    this.#pause = undefined;
  }

  #failure(why: string): StorageFailure {
    const { filePath } = this.options;
    return new FlushFailed(
      "failed",
      `storage ${filePath}: cannot be flushed to the disk: ${why}`,
    );
  }

  /** Only the first of a series of failures is logged. */
  #failed(error: unknown): void {
    this.failures++;
    if (this.#failing) return;
    this.#failing = true;
    // A missing file has already been logged by `FileWatch`.
    if (error instanceof StorageFailure) return;
    this.options.log.error(
      "cannot flush storage to the disk; what was committed may not survive a power cut",
      {
        provider: this.options.provider,
        path: this.options.filePath + "-wal",
        error: errorText(error),
      },
    );
  }
}

const NOT_YET = new Error("the log could not be copied into the file");
