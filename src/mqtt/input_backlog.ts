import type { OrderedAnswers } from "./answers.ts";

/**
 * A read that gets nothing while so many short timers fire in a row has found the socket empty. The
 * first may fire before the runtime has polled its sockets, and so may any number of immediates.
 */
const QUIET_TICKS = 3;
const TICK_MS = 1;

/**
 * Knows whether a socket may still hold packets that its client sent before it had the latest answers,
 * as after a pause in reading. The answered publishes are kept for that long, for their repeats.
 */
export class InputBacklog {
  exists = false;
  /** Undefined unless a read is waiting for bytes. */
  #quietTicks: number | undefined;
  #isCounting = false;

  constructor(private readonly answers: OrderedAnswers) {}

  bytesArrived(): void {
    this.#quietTicks = undefined;
    this.answers.inputArrived();
  }

  end(): void {
    this.exists = false;
    this.answers.inputCaughtUp();
  }

  /** Call it when a read has begun. */
  endIfQuiet(): void {
    this.#quietTicks = 0;
    if (!this.#isCounting) this.#countTick();
  }

  #countTick(): void {
    this.#isCounting = true;
    setTimeout(() => {
      this.#isCounting = false;
      if (this.#quietTicks === undefined) return;
      if (++this.#quietTicks < QUIET_TICKS) this.#countTick();
      else this.end();
    }, TICK_MS);
  }
}
