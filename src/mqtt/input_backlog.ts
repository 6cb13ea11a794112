import type { OrderedAnswers } from "./answers.ts";

/**
 * A read that gets nothing while so many short timers fire in a row has found the socket empty. The
 * first may fire before the runtime has polled its sockets, and so may any number of immediates.
 */
const QUIET_TICKS = 3;
const TICK_MS = 1;

/** A client that is never quiet counts as caught up when this much was read since the last pause. */
const LONGEST_BACKLOG_BYTES = 1024 * 1024;

/**
 * Knows whether a socket may still hold packets that its client sent before it had the latest answers,
 * as after a pause in reading. The answered publishes are kept for that long, for their repeats.
 */
export class InputBacklog {
  #exists = false;
  /** How much may still be read of what has piled up during a pause. */
  #bytesLeft = 0;
  /** Undefined unless a read is waiting for bytes. */
  #quietTicks: number | undefined;
  #isCounting = false;

  constructor(private readonly answers: OrderedAnswers) {}

  get exists(): boolean {
    return this.#exists;
  }

  paused(): void {
    this.#bytesLeft = LONGEST_BACKLOG_BYTES;
  }

  bytesArrived(count: number): void {
    if (this.#bytesLeft > 0) this.#bytesLeft -= count;
    this.#quietTicks = undefined;
    this.answers.inputArrived();
  }

  /** @param isCutShort true if the read has left something of what the client was sending */
  readHandled(isCutShort: boolean): void {
    if (isCutShort || this.#bytesLeft > 0) this.#exists = true;
    else this.end();
  }

  end(): void {
    this.#exists = false;
    this.#bytesLeft = 0;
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
