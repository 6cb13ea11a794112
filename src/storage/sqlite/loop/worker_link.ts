import type { Say } from "../messaging/file_messages.ts";
import type { PackedPublishes } from "../../database/requests/messages.ts";
import { Mailbox } from "../messaging/mailbox.ts";
import { post } from "../messaging/post.ts";
import { Fifo } from "../../../platform/collections/fifo.ts";
import { threadCollectors } from "../../../platform/memory/garbage.ts";

/**
 * The maximum number of times per event-loop turn that the main thread waits for the writer
 * thread's reply. Each reply can start another write and another wait. Without a limit, the main
 * thread might never return to its sockets.
 */
const AWAITED_A_TURN = 8;

/** A lone publisher's larger batch takes too long for a busy-wait, so the main thread sleeps. */
const MOST_ROWS_SPUN = 12;

/**
 * The load counts as light if a batch of publishes comes at least this long after the previous
 * batch. Under light load, the main thread sleeps briefly while the writer thread commits the
 * batch, and reads the result from shared memory. This uses much less processor time than receiving
 * the result through `postMessage`.
 */
const LIGHT_LOAD_GAP_MS = 4;

/**
 * The event loop's connection to one worker thread. Requests are sent in order, and each reply goes
 * to the callback of the oldest pending request. If the worker dies, all pending callbacks get the
 * error.
 */
export class WorkerLink<Request> {
  readonly #waiting = new Fifo<(answer: unknown, death: Error | undefined) => void>();
  #death: Error | undefined;
  /**
   * The writer thread creates it when the first publishes arrive. Undefined for other worker
   * threads.
   */
  #mailbox: Mailbox | undefined;
  #posted = 0;
  #awaited = 0;
  #publishedAt = -Infinity;

  /**
   * `died` is called once if the thread exits unexpectedly. All pending requests are failed first.
   */
  constructor(
    private readonly worker: Worker,
    died: (cause: Error) => void,
    say?: Say,
    damaged?: (error: string) => void,
    failedChecksum?: (message: string) => void,
  ) {
    worker.onmessage = ({ data }) => {
      if (data.said !== undefined) say?.(data.said, data.fields, data.level);
      else if (data.damage !== undefined) damaged?.(data.damage);
      else if (data.failedChecksum !== undefined) failedChecksum?.(data.failedChecksum);
      else if (data.mailbox !== undefined) this.#mailbox = new Mailbox(data.mailbox);
      else this.#waiting.shift()?.(data, undefined);
    };
    worker.onmessageerror = () => this.#die(new Error("a message could not be read"), died);
    worker.onerror = (event) => {
      // An unhandled error event would end the process before the callbacks run.
      event.preventDefault();
      this.#die(new Error(event.message || "the worker ended"), died);
    };
    threadCollectors.add(this.#collect);
  }

  #collecting: Promise<unknown> | undefined;
  readonly #collect = () =>
    this.#collecting ??= new Promise((resolve) =>
      this.ask({ ask: "collect" } as Request, [], resolve)
    )
      .finally(() => this.#collecting = undefined);

  get outstanding(): number {
    return this.#waiting.length;
  }

  /** If the thread has died, `answered` gets the cause in `death` and no answer. */
  ask<Answer>(
    request: Request,
    transfer: Transferable[],
    answered: (answer: Answer, death: Error | undefined) => void,
  ): void {
    if (this.#death !== undefined) {
      answered(undefined as Answer, this.#death);
      return;
    }
    this.#waiting.push(answered as (answer: unknown, death: Error | undefined) => void);
    const { ask, pack, lone } = request as PackedPublishes;
    const light = ask === "publish" && this.#followsPause();
    // The mailbox is used only if no other request is pending, because the batch could overtake it.
    if (ask === "publish" && this.outstanding === 1 && this.#mailbox?.put(pack)) {
      // Wait in a microtask, so that this turn's output is sent first.
      if (light) queueMicrotask(this.#sleepForAnswer);
      else if (lone) {
        queueMicrotask(pack.rows > MOST_ROWS_SPUN ? this.#sleepInBurst : this.#spinForAnswer);
      }
      return;
    }
    this.#posted++;
    this.#mailbox?.posted(this.#posted);
    post(this.worker, request, transfer);
  }

  #followsPause(): boolean {
    const previous = this.#publishedAt;
    this.#publishedAt = performance.now();
    return this.#publishedAt - previous >= LIGHT_LOAD_GAP_MS;
  }

  readonly #sleepForAnswer = () => this.#awaitAnswer("sleep", false);
  readonly #sleepInBurst = () => this.#awaitAnswer("sleep", true);
  readonly #spinForAnswer = () => this.#awaitAnswer("spin", true);

  #awaitAnswer(how: "spin" | "sleep", inBurst: boolean): void {
    // If a second request is pending, the reply in the mailbox could belong to that one.
    if (this.outstanding !== 1 || this.#awaited === AWAITED_A_TURN) return;
    const answer = this.#mailbox!.answer(how);
    if (answer === undefined) return;
    if (inBurst && ++this.#awaited === AWAITED_A_TURN) setImmediate(() => this.#awaited = 0);
    this.#waiting.shift()!(answer, undefined);
  }

  /** No requests may follow. */
  terminate(): void {
    threadCollectors.delete(this.#collect);
    this.worker.onerror = null;
    this.worker.onmessage = null;
    this.worker.onmessageerror = null;
    this.worker.terminate();
  }

  #die(cause: Error, died: (cause: Error) => void): void {
    if (this.#death !== undefined) return;
    this.#death = cause;
    while (this.#waiting.length > 0) this.#waiting.shift()!(undefined, cause);
    died(cause);
  }
}
