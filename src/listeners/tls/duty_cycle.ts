import process from "node:process";
import { Fifo } from "../../platform/collections/fifo.ts";

/** This is half of the default `connect_timeout`. */
const OVERLOADED_AFTER_MS = 5_000;
/** A handshake seldom has more further steps, and clients that send single bytes must stop nobody. */
const STEPS_BETWEEN_BEGINNINGS = 4;
const LONGEST_TURN_MS = 50;
/** Only as many passwords are checked at once, so more would time out after their handshakes. */
const BEGINNINGS_A_TURN = 2;

interface Beginning {
  readonly since: number;
  isAbandoned(): boolean;
  run(): void;
  skip(): void;
}

/**
 * Runs the steps of TLS handshakes in short turns with pauses between them, so that they share the
 * event loop about equally with all other work. New handshakes may be delayed, but
 * established connections stay responsive.
 *
 * If more clients come than can be served before they time out, one queue would serve each too late.
 * So begun handshakes go first, and under overload the newest client is the next to begin.
 */
export class DutyCycle {
  readonly #steps = new Fifo<() => void>();
  /** The oldest comes first. The limits on connections bound it. */
  readonly #beginnings: Beginning[] = [];
  #stepsInARow = 0;
  #begunInTurn = 0;
  #isOverloaded = false;
  #scheduled = false;

  constructor(private readonly now = () => performance.now()) {}

  /** Runs the first step of a handshake. Resolves to false if it was abandoned before its turn. */
  begin(step: () => void, isAbandoned: () => boolean): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const run = () => void Promise.try(step).then(() => resolve(true), reject);
      this.#beginnings.push({ since: this.now(), isAbandoned, run, skip: () => resolve(false) });
      if (!this.#scheduled) this.#schedule(0);
    });
  }

  /** Runs a further step of a handshake. */
  run<T>(step: () => T): Promise<T> {
    return new Promise((resolve) => {
      this.#steps.push(() => resolve(Promise.try(step)));
      if (!this.#scheduled) this.#schedule(0);
    });
  }

  #schedule(afterMs: number): void {
    this.#scheduled = true;
    const dueAt = this.now() + Math.max(1, afterMs);
    setTimeout(() => void this.#turn(dueAt), Math.max(0, afterMs));
  }

  /** A turn that others have delayed may last as long, or a busy broker would let almost nobody in. */
  async #turn(dueAt: number): Promise<void> {
    const endsAt = this.now() + Math.min(LONGEST_TURN_MS, this.now() - dueAt);
    this.#begunInTurn = 0;
    let pauseEndsAt: number | undefined;
    for (let step = this.#next(); step !== undefined; step = this.#next()) {
      const begun = this.now();
      step();
      pauseEndsAt = 2 * this.now() - begun;
      // Deno computes the answer to a ClientHello in a later tick.
      await new Promise((resolve) => process.nextTick(resolve));
      if (this.now() >= endsAt) break;
    }
    // Pause even after the last step, because a new step may arrive before the pause is over.
    if (pauseEndsAt === undefined) this.#scheduled = false;
    else this.#schedule(pauseEndsAt - this.now());
  }

  #next(): (() => void) | undefined {
    if (this.#steps.length > 0 && this.#stepsInARow++ < STEPS_BETWEEN_BEGINNINGS) {
      return this.#steps.shift();
    }
    this.#stepsInARow = 0;
    return this.#nextBeginning() ?? this.#steps.shift();
  }

  #nextBeginning(): (() => void) | undefined {
    if (this.#begunInTurn++ >= BEGINNINGS_A_TURN) return undefined;
    const waiting = this.#beginnings;
    while (waiting[0]?.isAbandoned()) {
      waiting.shift()!.skip();
      this.#isOverloaded = true;
    }
    if (this.now() - (waiting[0]?.since ?? Infinity) >= OVERLOADED_AFTER_MS) {
      this.#isOverloaded = true;
    }
    const next = this.#isOverloaded ? waiting.pop() : waiting.shift();
    if (waiting.length === 0) this.#isOverloaded = false;
    return next?.isAbandoned() ? next.skip : next?.run;
  }
}

/** Deno computes each handshake on the event loop, which takes one to three milliseconds. */
export const handshakeDutyCycle = new DutyCycle();
