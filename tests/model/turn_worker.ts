/** The writer and the checkpointer of a SQLite provider, without their threads. */
import { Checkpointer } from "../../src/storage/sqlite/workers/space/checkpointer.ts";
import { roleOf } from "../../src/storage/sqlite/messaging/worker_name.ts";
import { SqliteWriter } from "../../src/storage/sqlite/workers/writes/writer.ts";

type Handler = { handle(request: never): unknown };

/** Sees a request just before it is done. If it returns an answer, the request is not done. */
export type Interceptor = (request: { ask: string }) => unknown;

/** A storage worker without a thread: a turn does what was asked, the next one answers. */
export class TurnWorker {
  onmessage: ((event: { data: unknown }) => void) | null = null;
  onmessageerror: (() => void) | null = null;
  onerror: ((event: ErrorEvent) => void) | null = null;
  readonly #part: Handler;
  #asked: { ask: string }[] = [];
  #answers: unknown[] = [];

  constructor(name: string, private readonly intercept?: Interceptor) {
    this.#part = roleOf(name) === "writer" ? new SqliteWriter() : new Checkpointer();
  }

  postMessage(request: { ask: string }, transfer: Transferable[]): void {
    // The first request carries memory that both sides share.
    this.#asked.push(
      request.ask === "open" ? request : structuredClone(request, { transfer }),
    );
  }

  terminate(): void {}

  /** Something was asked and is not answered. */
  get busy(): boolean {
    return this.#asked.length > 0 || this.#answers.length > 0;
  }

  /** False: there was nothing to do. */
  turn(): boolean {
    if (this.#answers.length > 0) {
      for (const data of this.#answers.splice(0)) this.onmessage?.({ data });
      return true;
    }
    if (this.#asked.length === 0) return false;
    for (const request of this.#asked.splice(0)) {
      const answer = this.intercept?.(request) ?? this.#part.handle(request as never);
      this.#answers.push(structuredClone(answer));
    }
    return true;
  }
}
