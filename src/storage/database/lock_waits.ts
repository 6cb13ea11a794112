import type { Timer, Timers } from "../../platform/timers.ts";
import { type PublishEntry, StorageFailure } from "../contract.ts";
import type { Failure } from "./messages.ts";
import { MOST_WAITING_BYTES, MOST_WAITING_ENTRIES } from "./waiting_entries.ts";

/** The time between two attempts to write to a locked table. */
const RETRY_MS = 500;

export interface LockWaitsOptions {
  readonly timers: Timers;
  /** The time after which a write to a locked table fails. */
  readonly patienceMs: number;
  /** Puts publishes back at the front of the write queue. */
  resume(entries: readonly PublishEntry[]): void;
  /** Reports to a publish that it was not stored. */
  refuse(entry: PublishEntry, failure: StorageFailure): void;
  /** Called at most once for each attempt in which publishes are refused. */
  failed(failure: Failure): void;
}

/**
 * Holds the writes to ingest tables that another database user has locked, for example with CREATE
 * INDEX. All other writes go on meanwhile. The held writes are tried again at intervals.
 *
 * Held publishes do not count towards backpressure, which would stop every publisher. They have
 * limits of their own, beyond which further publishes to a locked table are refused.
 */
export class LockWaits {
  /** The total size of the held publishes. */
  bytes = 0;
  #entries: PublishEntry[] = [];
  #retries: (() => void)[] = [];
  /** The indexes of the locked tables. */
  readonly #tables = new Set<number>();
  /** The topics of the held publishes. Later publishes on these topics must not overtake them. */
  readonly #topics = new Set<string>();
  /** The time at which each write first met a lock. */
  readonly #since = new WeakMap<object, number>();
  #failure: Failure | undefined;
  #reported = false;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(private readonly options: LockWaitsOptions) {}

  /** Marks a table as locked until the next attempt. `failure` describes the lock. */
  locked(table: number, failure: Failure): void {
    this.#tables.add(table);
    this.#failure = failure;
    this.#schedule();
  }

  /** Holds or refuses a publish that needs a locked table. Returns false for any other publish. */
  takes(entry: PublishEntry): boolean {
    if (this.#tables.size === 0) return false;
    const topics = entry.rows.flatMap((row) => "message" in row ? [row.message.topic] : []);
    const needsLock = entry.rows.some((row) =>
      row.kind === "ingest" && this.#tables.has(row.table)
    );
    if (!needsLock && !topics.some((topic) => this.#topics.has(topic))) return false;
    const full = this.#entries.length >= MOST_WAITING_ENTRIES || this.bytes >= MOST_WAITING_BYTES;
    if (full || !this.#mayWait(entry)) this.#refuse(entry);
    else {
      this.#entries.push(entry);
      this.bytes += entry.bytes;
      for (const topic of topics) this.#topics.add(topic);
    }
    return true;
  }

  /**
   * Calls `retry` at the next attempt. Returns false, and does not call `retry`, if `write` has
   * waited too long.
   */
  repeats(write: object, retry: () => void): boolean {
    if (!this.#mayWait(write)) return false;
    this.#retries.push(retry);
    this.#schedule();
    return true;
  }

  /** Gives the held writes their last attempt now. No write is held afterwards. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#timer?.cancel();
    this.#attempt();
  }

  #mayWait(write: object): boolean {
    if (!this.#since.has(write)) this.#since.set(write, performance.now());
    return !this.#stopped && performance.now() - this.#since.get(write)! < this.options.patienceMs;
  }

  #refuse(entry: PublishEntry): void {
    if (!this.#reported) this.options.failed(this.#failure!);
    this.#reported = true;
    this.options.refuse(entry, new StorageFailure("failed", this.#failure!.text));
  }

  #schedule(): void {
    if (!this.#stopped) this.#timer ??= this.options.timers.after(RETRY_MS, () => this.#attempt());
  }

  #attempt(): void {
    this.#timer = undefined;
    this.#reported = false;
    this.#tables.clear();
    this.#topics.clear();
    this.bytes = 0;
    this.options.resume(this.#entries.splice(0));
    for (const retry of this.#retries.splice(0)) retry();
  }
}
