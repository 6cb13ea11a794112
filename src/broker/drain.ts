import { errorText, type Log } from "../platform/log/log.ts";
import type { Timers } from "../platform/time/timers.ts";
import { type Priority, StorageFailure } from "../storage/contract.ts";

/**
 * State that changes when a client acknowledges messages, and that is written to storage after a
 * delay.
 */
export interface Flushable {
  readonly label: string;
  readonly dirty: boolean;
  /** If the write fails, the promise rejects and `dirty` is true again. */
  flush(priority: Priority): Promise<void>;
}

/**
 * Collects clients' acknowledgements and writes them to storage in batches. A batch is written
 * `broker.session.ack_commit_interval` after its first change. A timer does the writing, so reading
 * packets never waits for it. An idle broker writes nothing.
 */
export class AckDrain {
  #dirty = new Set<Flushable>();
  readonly #underWay = new Set<Flushable>();
  #armed = false;
  #failing = false;
  /** While it is retried, only its own success ends the failure. Another may have had nothing to write. */
  #lastFailed: Flushable | undefined;

  constructor(
    private readonly intervalMs: number,
    private readonly timers: Timers,
    private readonly log: Log,
  ) {}

  add(flushable: Flushable): void {
    this.#dirty.add(flushable);
    if (this.#armed) return;
    this.#armed = true;
    this.timers.after(this.intervalMs, () => {
      this.#armed = false;
      this.#flushIdle();
    });
  }

  /** On slow storage, another write for each interval would pile up in memory without end. */
  #flushIdle(): void {
    for (const flushable of [...this.#dirty]) {
      if (this.#underWay.has(flushable)) continue;
      this.#dirty.delete(flushable);
      const write = this.#writeIfDirty(flushable, "connected");
      if (write === undefined) continue;
      this.#underWay.add(flushable);
      void write.then(() => {
        this.#underWay.delete(flushable);
        if (this.#dirty.has(flushable)) this.add(flushable);
      });
    }
  }

  remove(flushable: Flushable): void {
    this.#dirty.delete(flushable);
    if (flushable === this.#lastFailed) this.#lastFailed = undefined;
  }

  /** Resolves when every write has succeeded or failed. */
  async flush(priority: Priority): Promise<void> {
    const dirty = this.#dirty;
    this.#dirty = new Set();
    await Promise.all(Array.from(dirty, (flushable) => this.#writeIfDirty(flushable, priority)));
  }

  #writeIfDirty(flushable: Flushable, priority: Priority): Promise<void> | undefined {
    if (flushable.dirty) return this.write(flushable, priority);
    if (flushable === this.#lastFailed) this.#lastFailed = undefined;
    return undefined;
  }

  /** Never rejects: a failed write is retried after the commit interval. */
  async write(flushable: Flushable, priority: Priority): Promise<void> {
    try {
      await flushable.flush(priority);
      if (flushable.dirty) this.add(flushable);
      if (this.#failing && (this.#lastFailed ?? flushable) === flushable) {
        this.#lastFailed = undefined;
        this.#failing = false;
        this.log.error("acknowledgements are stored again");
      }
    } catch (error) {
      if (!this.#failing) {
        this.#failing = true;
        this.log.error("cannot store acknowledgements; they are tried again every interval", {
          what: flushable.label,
          kind: error instanceof StorageFailure ? error.kind : undefined,
          error: errorText(error),
        });
      }
      this.#lastFailed = flushable;
      this.add(flushable);
    }
  }
}
