import type { Timer, Timers } from "../../../platform/time/timers.ts";
import { type PublishEntry, type StorageFailure, StorageUnavailable } from "../../contract.ts";
import type { Failure } from "../requests/messages.ts";
import { MOST_WAITING_BYTES, MOST_WAITING_ENTRIES } from "./waiting_entries.ts";

const RETRY_MS = 500;

interface LockWaitsOptions {
  readonly timers: Timers;
  /** The time after which a write to a locked table fails. */
  readonly timeoutMs: number;
  resume(entries: readonly PublishEntry[]): void;
  refuse(entry: PublishEntry, failure: StorageFailure): void;
  /** Only the first refusal between two attempts is reported. */
  failed(failure: Failure): void;
}

/**
 * Delays writes to an ingest table while another database user has locked it, for example with
 * CREATE INDEX. The delayed writes are retried at intervals. All other writes continue.
 *
 * Delayed publishes do not cause backpressure, because that would stop every publisher. They have
 * their own limits. Above those limits, new publishes to a locked table are refused.
 */
export class LockWaits {
  bytes = 0;
  #entries: PublishEntry[] = [];
  #retries: (() => void)[] = [];
  readonly #tables = new Set<number>();
  /**
   * The topics of the publishes that wait for a locked table. Later publishes on these topics must
   * wait too, to stay in order.
   */
  readonly #topics = new Set<string>();
  /** The time at which each write first found its table locked. */
  readonly #since = new WeakMap<object, number>();
  #failure: Failure | undefined;
  #reported = false;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(private readonly options: LockWaitsOptions) {}

  locked(table: number, failure: Failure): void {
    this.#tables.add(table);
    this.#failure = failure;
    this.#schedule();
  }

  /** Returns true if the publish was queued or refused, and false if it can be written now. */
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

  /** Returns false, and schedules nothing, if `write` has already waited too long. */
  repeats(write: object, retry: () => void): boolean {
    if (!this.#mayWait(write)) return false;
    this.#retries.push(retry);
    this.#schedule();
    return true;
  }

  /** Each waiting write is tried one last time. Later writes do not wait for locks. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#timer?.cancel();
    this.#attempt();
  }

  #mayWait(write: object): boolean {
    if (!this.#since.has(write)) this.#since.set(write, performance.now());
    return !this.#stopped && performance.now() - this.#since.get(write)! < this.options.timeoutMs;
  }

  #refuse(entry: PublishEntry): void {
    if (!this.#reported) this.options.failed(this.#failure!);
    this.#reported = true;
    this.options.refuse(entry, new StorageUnavailable("failed", this.#failure!.text));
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
