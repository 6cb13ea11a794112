import { StorageFailure } from "../../contract.ts";
import { errorOf } from "../writes/outcomes.ts";
import { endsWithin } from "../../../platform/async/waiting.ts";
import { Fifo } from "../../../platform/collections/fifo.ts";
import { memory } from "../../../platform/memory/account.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import type { Link, Read, ReadRequest, WorkerReply } from "./messages.ts";

/**
 * The number of reads per second at which reads move from the database's write connection to a
 * worker thread.
 */
const MOST_WRITER_READS = 200;
/**
 * When a read on the write connection has run this long, a worker is started for the later reads.
 */
const SLOW_READ_MS = 100;
/** While memory is short, only a stalled write connection is worth the memory of a read worker. */
const STALLED_READ_MS = 5_000;
/** A writer that is merely at work answers sooner. */
const BUSY_WRITER_MS = 500;
/** If the first read worker fails to start, the next attempt waits this long. */
const START_AGAIN_MS = 10_000;

/** A dashboard asks more often than this, so it does not wait for a worker to start. */
export const IDLE_POOL_MS = 16 * 60_000;

interface QueuedRead {
  readonly read: Read;
  resolve(value: unknown): void;
  reject(failure: StorageFailure): void;
}

interface ReadPoolOptions {
  /** The name by which error messages refer to the database. */
  readonly place: string;
  /** The maximum number of read workers. If it is 0, all reads run on the write connection. */
  readonly most: number;
  /** The first read worker. If it is undefined, the pool starts that worker on demand. */
  readonly reader: Link<ReadRequest> | undefined;
  another(): Promise<Link<ReadRequest>>;
  readonly writer: Link<ReadRequest>;
  /**
   * Another read worker is started after this many reads have had to wait for a busy worker. The
   * default is one read.
   */
  readonly waitsBeforeAnother?: number;
  /**
   * If set, the write connection runs the reads until they become frequent or slow. A broker that
   * rarely reads then saves the memory of a read worker.
   */
  readonly writerFirst?: { readonly timers: Timers };
  /** If set, the workers end when they have had no read for `IDLE_POOL_MS`. */
  readonly endsIdle?: { readonly timers: Timers; end(reader: Link<ReadRequest>): void };
  /** Called if a read worker fails to start. */
  notStarted?(error: unknown): void;
}

/**
 * Distributes database reads over a pool of read workers, one read per worker at a time. Each
 * worker takes about 10 MB, so another is started only when a read has to wait. If the pool has no
 * workers, each read runs on the write connection, after the current commit.
 */
export class ReadPool {
  failures = 0;
  #waiting = new Fifo<QueuedRead>();
  #idle: Link<ReadRequest>[] = [];
  #started = 0;
  #starting = false;
  /** The number of reads that have found no idle worker. */
  #waits = 0;
  #paused = false;
  #closed: StorageFailure | undefined;
  #running = 0;
  #onceIdle: (() => void) | undefined;
  #onWriter: QueuedRead | undefined;
  #recentWriterReads = 0;
  #overdueAsks = 0;
  #idleEnd: Timer | undefined;

  constructor(private readonly options: ReadPoolOptions) {
    if (options.reader === undefined) return;
    this.#idle.push(options.reader);
    this.#started = 1;
  }

  /** @throws StorageFailure */
  read<T>(read: Read): Promise<T> {
    return this.#submit(read, this.options.most === 0);
  }

  /** For data that only the write connection has. Rejects with a StorageFailure. */
  askWriter<T>(read: Read): Promise<T> {
    return this.#submit(read, true);
  }

  /** Like `askWriter`, but resolves to undefined while the writer waits for a lock or for the disk. */
  async askWriterUnlessBusy<T>(read: Read): Promise<T | undefined> {
    const { writerFirst, most } = this.options;
    if (this.#overdueAsks > 0) return undefined;
    const answer = this.askWriter<T>(read);
    if (writerFirst === undefined || most === 0) return answer;
    if (await endsWithin(answer, BUSY_WRITER_MS, writerFirst.timers)) return answer;
    this.#overdueAsks++;
    void Promise.allSettled([answer]).then(() => this.#overdueAsks--);
    return undefined;
  }

  #submit<T>(read: Read, toWriter: boolean): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#closed !== undefined) return reject(this.#closed);
      const queued = { read, resolve: resolve as (value: unknown) => void, reject };
      if (toWriter) return this.#ask(this.options.writer, queued, () => {});
      if (this.#idle.length === 0) this.#waits++;
      this.#waiting.push(queued);
      this.#next();
    });
  }

  /** No read starts until `resume`, because a restart of the write-ahead log waits for reads. */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#next();
  }

  /** Rejects new and queued reads. Resolves when the running reads have finished. */
  drain(closed: StorageFailure): Promise<void> {
    this.#closed = closed;
    this.#idleEnd?.cancel();
    for (let queued = this.#waiting.shift(); queued; queued = this.#waiting.shift()) {
      queued.reject(closed);
    }
    if (this.#running === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onceIdle = resolve);
  }

  #next(): void {
    const { writerFirst } = this.options;
    if (writerFirst !== undefined && this.#started === 0) {
      return this.#nextOnWriter(writerFirst.timers);
    }
    while (!this.#paused && this.#idle.length > 0 && this.#waiting.length > 0) {
      const reader = this.#idle.pop()!;
      this.#ask(reader, this.#waiting.shift()!, (hasEnded) => {
        if (hasEnded) this.#started--;
        else this.#idle.push(reader);
        this.#endWhenIdle();
        this.#next();
      });
    }
    if (this.#waiting.length > 0 && this.#idle.length === 0) this.#startAnother();
  }

  #endWhenIdle(): void {
    const { endsIdle } = this.options;
    if (endsIdle === undefined || this.#closed !== undefined) return;
    this.#idleEnd?.cancel();
    this.#idleEnd = endsIdle.timers.after(IDLE_POOL_MS, () => {
      // After a worker has failed to start, no other would take the place of these.
      if (this.#starting) return;
      this.#started -= this.#idle.length;
      for (const reader of this.#idle.splice(0)) endsIdle.end(reader);
    });
  }

  #nextOnWriter(timers: Timers): void {
    if (this.#paused || this.#onWriter !== undefined || this.#waiting.length === 0) return;
    if (this.#recentWriterReads++ === 0) timers.after(1_000, () => this.#recentWriterReads = 0);
    if (this.#recentWriterReads > MOST_WRITER_READS && !memory.short) this.#startAnother();
    const slowMs = memory.short ? STALLED_READ_MS : SLOW_READ_MS;
    const slow = timers.after(slowMs, () => this.#startAnother());
    this.#ask(this.options.writer, this.#onWriter = this.#waiting.shift()!, () => {
      slow.cancel();
      this.#onWriter = undefined;
      this.#next();
    });
  }

  #startAnother(): void {
    if (this.#closed !== undefined) return;
    if (this.#starting || this.#started >= this.options.most) return;
    if (this.#started > 0 && this.#waits < (this.options.waitsBeforeAnother ?? 0)) return;
    // A further worker only shortens waits, and keeps its memory for long.
    if (this.#started > 0 && memory.short) return;
    this.#starting = true;
    this.options.another().then((reader) => {
      this.#starting = false;
      this.#started++;
      this.#idle.push(reader);
      // The write connection may be waiting for a lock or for the disk, so the new worker repeats
      // its read. The first answer counts.
      if (this.#onWriter !== undefined && this.#closed === undefined) {
        this.#waiting.unshift([this.#onWriter]);
      }
      this.#onWriter = undefined;
      this.#next();
    }, (error) => {
      if (this.#closed === undefined) this.options.notStarted?.(error);
      // If a worker is already running, it serves all reads and no further worker is started.
      if (this.#started > 0) return;
      const { writerFirst } = this.options;
      if (writerFirst !== undefined) return this.#startLater(writerFirst.timers);
      this.#starting = false;
      const failure = new StorageFailure(
        "failed",
        `storage ${this.options.place}: no read worker starts`,
      );
      while (this.#waiting.length > 0) this.#waiting.shift()!.reject(failure);
    });
  }

  /** Until a read worker runs, reads use the write connection. */
  #startLater(timers: Timers): void {
    timers.after(START_AGAIN_MS, () => {
      this.#starting = false;
      if (this.#onWriter !== undefined) this.#startAnother();
    });
  }

  #ask(
    worker: Link<ReadRequest>,
    { read, resolve, reject }: QueuedRead,
    done: (hasEnded: boolean) => void,
  ): void {
    this.#running++;
    worker.ask<WorkerReply>({ ask: "read", read }, [], (answer, death) => {
      this.#running--;
      done(death !== undefined);
      if (death !== undefined || !("value" in answer)) this.failures++;
      if (death !== undefined) {
        const text = `storage ${this.options.place}: a read worker ended: ${death.message}`;
        reject(this.#closed ?? new StorageFailure("failed", text));
      } else if ("value" in answer) resolve(answer.value);
      else reject(errorOf(answer.failure));
      if (this.#running === 0) this.#onceIdle?.();
    });
  }
}
