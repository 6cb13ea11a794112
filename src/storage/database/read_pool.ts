import { StorageFailure } from "../contract.ts";
import { Fifo } from "../../platform/fifo.ts";
import type { Link, Read, ReadRequest, WorkerReply } from "./messages.ts";

interface QueuedRead {
  readonly read: Read;
  resolve(value: unknown): void;
  reject(failure: StorageFailure): void;
}

export interface ReadPoolOptions {
  /** The name of the database in error messages. */
  readonly place: string;
  /** The maximum number of read workers. If it is 0, the writer runs all reads. */
  readonly most: number;
  /** The first read worker, already open. If it is undefined, the first read starts one. */
  readonly reader: Link<ReadRequest> | undefined;
  /** Starts another read worker and opens its connection. */
  another(): Promise<Link<ReadRequest>>;
  readonly writer: Link<ReadRequest>;
  /** Called if a read worker fails to start. The running workers continue. */
  notStarted?(error: unknown): void;
}

/**
 * Distributes reads over a pool of read workers, one read per worker at a time. Without read
 * workers, the writer runs each read after its current commit. Further workers start only when a
 * read has to wait, because each takes about 10 MB.
 */
export class ReadPool {
  /** The number of reads that have failed since startup (see `saguin_storage_errors_total`). */
  failures = 0;
  #waiting = new Fifo<QueuedRead>();
  #idle: Link<ReadRequest>[] = [];
  #started = 0;
  #starting = false;
  #paused = false;
  #closed: StorageFailure | undefined;
  #running = 0;
  #onceIdle: (() => void) | undefined;

  constructor(private readonly options: ReadPoolOptions) {
    if (options.reader === undefined) return;
    this.#idle.push(options.reader);
    this.#started = 1;
  }

  /**
   * Runs a read on a free worker.
   * @throws StorageFailure
   */
  read<T>(read: Read): Promise<T> {
    return this.#submit(read, this.options.most === 0);
  }

  /**
   * Runs a read on the writer, for data that only the writer has.
   * @throws StorageFailure
   */
  askWriter<T>(read: Read): Promise<T> {
    return this.#submit(read, true);
  }

  #submit<T>(read: Read, toWriter: boolean): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#closed !== undefined) return reject(this.#closed);
      const queued = { read, resolve: resolve as (value: unknown) => void, reject };
      if (toWriter) return this.#ask(this.options.writer, queued, () => {});
      this.#waiting.push(queued);
      this.#next();
    });
  }

  /**
   * Queues new reads until `resume`. Restarting the write-ahead log has to wait for all running
   * reads.
   */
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
    for (let queued = this.#waiting.shift(); queued; queued = this.#waiting.shift()) {
      queued.reject(closed);
    }
    if (this.#running === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onceIdle = resolve);
  }

  #next(): void {
    while (!this.#paused && this.#idle.length > 0 && this.#waiting.length > 0) {
      const reader = this.#idle.pop()!;
      this.#ask(reader, this.#waiting.shift()!, () => {
        this.#idle.push(reader);
        this.#next();
      });
    }
    if (this.#waiting.length > 0 && this.#idle.length === 0) this.#startAnother();
  }

  #startAnother(): void {
    if (this.#starting || this.#started >= this.options.most) return;
    this.#starting = true;
    this.options.another().then((reader) => {
      this.#starting = false;
      this.#started++;
      this.#idle.push(reader);
      this.#next();
    }, (error) => {
      // If a worker is already running, it serves all reads and no further worker is started.
      if (this.#closed === undefined) this.options.notStarted?.(error);
      if (this.#started > 0) return;
      this.#starting = false;
      const failure = new StorageFailure(
        "failed",
        `storage ${this.options.place}: no read worker starts`,
      );
      while (this.#waiting.length > 0) this.#waiting.shift()!.reject(failure);
    });
  }

  #ask(
    worker: Link<ReadRequest>,
    { read, resolve, reject }: QueuedRead,
    freed: () => void,
  ): void {
    this.#running++;
    worker.ask<WorkerReply>({ ask: "read", read }, [], (answer, death) => {
      this.#running--;
      if (death === undefined) freed();
      if (death !== undefined || !("value" in answer)) this.failures++;
      if (death !== undefined) {
        const text = `storage ${this.options.place}: a read worker ended: ${death.message}`;
        reject(this.#closed ?? new StorageFailure("failed", text));
      } else if ("value" in answer) resolve(answer.value);
      else reject(new StorageFailure(answer.failure.kind, answer.failure.text));
      if (this.#running === 0) this.#onceIdle?.();
    });
  }
}
