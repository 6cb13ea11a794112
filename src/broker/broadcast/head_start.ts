import type { Timer, Timers } from "../../platform/time/timers.ts";

const CHECK_MS = 100;
/** Storage or a login back end counts as stalled after this many checks without a step. */
const STALLED_CHECKS = 10;

/**
 * The time after a SUBACK in which retained messages go ahead of the client's other answers. It ends
 * by itself when they make no progress, so nothing that hangs can keep a PINGRESP back.
 */
export class HeadStart {
  readonly #over = Promise.withResolvers<void>();
  #timer: Timer | undefined;
  #idleChecks = 0;

  /** @param isBlocked true while the socket is full */
  constructor(private readonly timers: Timers, private readonly isBlocked: () => boolean) {
    this.#check();
  }

  /** Undefined once the head start is over. */
  get over(): Promise<void> | undefined {
    return this.#timer && this.#over.promise;
  }

  stepped(): void {
    this.#idleChecks = 0;
  }

  #check(): void {
    if (this.#idleChecks >= (this.#timer && this.isBlocked() ? 1 : STALLED_CHECKS)) {
      return this.end();
    }
    this.#idleChecks++;
    this.#timer = this.timers.after(CHECK_MS, () => this.#check());
  }

  end(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#over.resolve();
  }
}
