import type { Log } from "../../../platform/log.ts";
import { StorageFailure } from "../../contract.ts";
import type { WorkerReply } from "../../database/messages.ts";
import type { CheckpointerRequest, ReaderRequest } from "../file_messages.ts";
import { workerName, type WorkerRole } from "../worker_name.ts";
import { WorkerLink } from "./worker_link.ts";

interface ThreadsOptions {
  readonly name: string;
  readonly filePath: string;
  readonly log: Log;
  readonly spawn: (name: string) => Worker;
}

/** Starts and ends the worker threads of one provider. */
export class Threads {
  /** The writer first. */
  readonly #links: WorkerLink<unknown>[] = [];
  #checkpointer: Promise<WorkerLink<CheckpointerRequest>> | undefined;

  constructor(
    private readonly options: ThreadsOptions,
    private readonly fileIsMissing: () => boolean,
    private readonly died: (cause: Error) => void,
  ) {}

  get count(): number {
    return this.#links.length;
  }

  start<Request>(role: WorkerRole): WorkerLink<Request> {
    const { name: provider, filePath: path, log, spawn } = this.options;
    const link = new WorkerLink<Request>(
      spawn(workerName(role, provider)),
      this.died,
      (said, fields) => log.info(said, { provider, path, ...fields }),
    );
    this.#links.push(link);
    return link;
  }

  /** Starts a worker beside the writer and opens its connection. */
  async another(
    role: "reader" | "checkpointer",
    channels: readonly string[],
  ): Promise<WorkerLink<ReaderRequest | CheckpointerRequest>> {
    const { filePath } = this.options;
    // It would create what it does not find.
    if (this.fileIsMissing()) throw new Error(`there is no file at ${filePath} any more`);
    const link = this.start<ReaderRequest | CheckpointerRequest>(role);
    await this.ask(link, { ask: "open", filePath, channels });
    return link;
  }

  /** Started when it is first needed; where that fails, when it is needed again. */
  checkpointer(): Promise<WorkerLink<CheckpointerRequest>> {
    return this.#checkpointer ??= this.another("checkpointer", []).catch((error) => {
      this.#checkpointer = undefined;
      throw error;
    });
  }

  /** The answer of a worker to a request nobody queues for. */
  ask<Request>(link: WorkerLink<Request>, request: Request): Promise<unknown> {
    const { filePath } = this.options;
    return new Promise((resolve, reject) => {
      link.ask<WorkerReply>(request, [], (answer, death) => {
        if (death !== undefined) {
          reject(
            new StorageFailure("failed", `storage ${filePath}: a worker ended: ${death.message}`),
          );
        } else if ("value" in answer) resolve(answer.value);
        else reject(new StorageFailure(answer.failure.kind, answer.failure.text));
      });
    });
  }

  /** Closes every connection, the writer's last. True when the main file alone is the whole database. */
  async close(): Promise<boolean> {
    const [writer, ...beside] = this.#links;
    for (const link of beside) await this.ask(link, { ask: "close" });
    return await this.ask(writer, { ask: "close" }) === true;
  }

  terminate(): void {
    for (const link of this.#links.splice(0)) link.terminate();
  }
}
