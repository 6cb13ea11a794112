import type { Say } from "../file_messages.ts";
import type { PackedPublishes } from "../../database/messages.ts";
import { Mailbox } from "../mailbox.ts";
import { post } from "../post.ts";
import { Fifo } from "../../../platform/fifo.ts";

/** Answers that the loop waits for before it looks at its sockets again, where each leads to the next group. */
const AWAITED_A_TURN = 8;

/**
 * The event loop's end of one worker: requests go out in order, each answer goes to the handler of the
 * oldest request not answered. When the worker dies every handler still waiting hears of it.
 */
export class WorkerLink<Request> {
  readonly #waiting = new Fifo<(answer: unknown, death: Error | undefined) => void>();
  #death: Error | undefined;
  /** A writer sends its own with its first publish group. */
  #mailbox: Mailbox | undefined;
  #posted = 0;
  #awaited = 0;

  /** @param died called once, after the waiting handlers were, when the worker ended by itself */
  constructor(private readonly worker: Worker, died: (cause: Error) => void, say?: Say) {
    worker.onmessage = ({ data }) => {
      if (data.said !== undefined) say?.(data.said, data.fields);
      else if (data.mailbox !== undefined) this.#mailbox = new Mailbox(data.mailbox);
      else this.#waiting.shift()?.(data, undefined);
    };
    worker.onmessageerror = () => this.#die(new Error("a message could not be read"), died);
    worker.onerror = (event) => {
      // Unhandled it would end the process before anybody was told.
      event.preventDefault();
      this.#die(new Error(event.message || "the worker ended"), died);
    };
  }

  /** Requests sent and not answered. */
  get outstanding(): number {
    return this.#waiting.length;
  }

  /** `answered` runs in the turn of the answer; with `death` set the answer never comes. */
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
    // Behind another request a group could overtake it.
    if (ask === "publish" && this.outstanding === 1 && this.#mailbox?.put(pack)) {
      // What this turn has to send leaves first.
      if (lone) queueMicrotask(this.#awaitAnswer);
      return;
    }
    this.#posted++;
    this.#mailbox?.posted(this.#posted);
    post(this.worker, request, transfer);
  }

  readonly #awaitAnswer = () => {
    // With a second request under way, the answer in the mailbox could be that one's.
    if (this.outstanding !== 1 || this.#awaited === AWAITED_A_TURN) return;
    const answer = this.#mailbox!.answer();
    if (answer === undefined) return;
    if (++this.#awaited === AWAITED_A_TURN) setImmediate(() => this.#awaited = 0);
    this.#waiting.shift()!(answer, undefined);
  };

  /** Ends the worker; nothing is asked any more. */
  terminate(): void {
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
