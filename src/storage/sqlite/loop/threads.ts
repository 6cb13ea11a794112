import { errorText, type Log } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import { errorOf } from "../../database/writes/outcomes.ts";
import type { Link, ReadRequest, WorkerReply } from "../../database/requests/messages.ts";
import type { CheckpointerRequest, ReaderRequest } from "../messaging/file_messages.ts";
import { workerName, type WorkerRole } from "../messaging/worker_name.ts";
import type { FileWatch } from "./file_watch.ts";
import { WorkerLink } from "./worker_link.ts";

interface ThreadsOptions {
  readonly name: string;
  readonly filePath: string;
  readonly log: Log;
  readonly spawn: (name: string) => Worker;
}

/** Starts and stops the worker threads of one SQLite database. */
export class Threads {
  /** The first entry belongs to the writer thread. */
  #links: WorkerLink<unknown>[] = [];
  #readers: WorkerLink<ReaderRequest>[] = [];
  #checkpointer: Promise<WorkerLink<CheckpointerRequest>> | undefined;
  #closing = false;

  constructor(
    private readonly options: ThreadsOptions,
    private readonly watch: () => Pick<FileWatch, "missing" | "opened"> | undefined,
    private readonly died: (cause: Error) => void,
    private readonly damaged?: (error: string) => void,
    private readonly failedChecksum?: (message: string) => void,
  ) {}

  get count(): number {
    return this.#links.length;
  }

  start<Request>(role: WorkerRole): WorkerLink<Request> {
    const { name: provider, filePath: path, log, spawn } = this.options;
    const link = new WorkerLink<Request>(
      spawn(workerName(role, provider)),
      this.died,
      (said, fields, level) => log[level ?? "info"](said, { provider, path, ...fields }),
      this.damaged,
      this.failedChecksum,
    );
    this.#links.push(link);
    if (role === "reader") this.#readers.push(link as WorkerLink<unknown>);
    return link;
  }

  /**
   * A thread handles requests in order, so it has the names before any read from the new stores
   * arrives.
   */
  addNames(channels: readonly string[]): void {
    for (const reader of this.#readers) reader.ask({ ask: "addNames", channels }, [], () => {});
  }

  async another(
    role: "reader" | "checkpointer",
    channels: readonly string[],
  ): Promise<WorkerLink<ReaderRequest | CheckpointerRequest>> {
    const { filePath } = this.options;
    // Opening a missing file would create a new, empty database.
    if (this.watch()?.missing) throw new Error(`there is no file at ${filePath} any more`);
    const link = this.start<ReaderRequest | CheckpointerRequest>(role);
    try {
      await this.ask(link, { ask: "open", filePath, channels, files: this.watch()?.opened });
    } catch (error) {
      this.#discard(link);
      throw error;
    }
    return link;
  }

  /** Ends a worker thread that has no open database connection. */
  #discard(link: WorkerLink<ReaderRequest | CheckpointerRequest>): void {
    // A running `close` waits for an answer of the thread, and `terminate` ends the thread later.
    if (this.#closing) return;
    this.#links = this.#links.filter((each) => each !== link);
    this.#readers = this.#readers.filter((each) => each !== link);
    link.terminate();
  }

  /** Starts the checkpoint worker on first use. If that fails, the next call tries again. */
  checkpointer(): Promise<WorkerLink<CheckpointerRequest>> {
    return this.#checkpointer ??= this.another("checkpointer", []).catch((error) => {
      this.#checkpointer = undefined;
      throw error;
    });
  }

  /** Ends the checkpoint worker to free its memory. No checkpoint may be running. */
  async endCheckpointer(): Promise<void> {
    const started = this.#checkpointer;
    this.#checkpointer = undefined;
    const link = await started;
    if (link !== undefined) await this.#end(link as WorkerLink<unknown>);
  }

  /** Ends a read worker to free its memory. No read may be running. */
  endReader(reader: Link<ReadRequest>): void {
    const { name: provider, log } = this.options;
    // If it fails, the thread stays unused until the stop, which closes it again.
    this.#end(reader as WorkerLink<unknown>).catch((error) =>
      log.debug("an idle read worker did not end", { provider, error: errorText(error) })
    );
  }

  async #end(link: WorkerLink<ReaderRequest | CheckpointerRequest>): Promise<void> {
    if (this.#closing) return;
    await this.ask(link, { ask: "close" });
    this.#discard(link);
  }

  /** Sends a request directly to a worker thread, without waiting in the read or write queue. */
  ask<Request>(link: WorkerLink<Request>, request: Request): Promise<unknown> {
    const { filePath } = this.options;
    return new Promise((resolve, reject) => {
      link.ask<WorkerReply>(request, [], (answer, death) => {
        if (death !== undefined) {
          reject(
            new StorageFailure("failed", `storage ${filePath}: a worker ended: ${death.message}`),
          );
        } else if ("value" in answer) resolve(answer.value);
        else reject(errorOf(answer.failure));
      });
    });
  }

  /**
   * Closes the database connections of all worker threads, and the write connection last. Returns
   * true if the write-ahead log was fully checkpointed.
   */
  async close(): Promise<boolean> {
    this.#closing = true;
    const [writer, ...beside] = this.#links;
    for (const link of beside) await this.ask(link, { ask: "close" });
    return await this.ask(writer, { ask: "close" }) === true;
  }

  terminate(): void {
    for (const link of this.#links.splice(0)) link.terminate();
  }
}
