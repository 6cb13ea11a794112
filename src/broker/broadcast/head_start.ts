import type { Timer, Timers } from "../../platform/time/timers.ts";

/** How long a full socket may keep the retained messages from making a step. */
const BLOCKED_MS = 100;

/** The time after a SUBACK in which retained messages go ahead of the client's other answers. */
export class HeadStart {
  readonly #over = Promise.withResolvers<void>();
  #limit: Timer | undefined;
  #nextCheck: Timer | undefined;
  #hasStepped = false;
  isOver = false;

  /** @param isBlocked true while the socket is full */
  constructor(private readonly timers: Timers, private readonly isBlocked: () => boolean) {}

  /** Resolves at the end, which comes within `mostMs`. Returns undefined if it has come already. */
  wait(mostMs: number): Promise<void> | undefined {
    if (mostMs <= 0) this.end();
    if (this.isOver) return undefined;
    this.#limit = this.timers.after(mostMs, () => this.end());
    this.#watchSocket();
    return this.#over.promise;
  }

  stepped(): void {
    this.#hasStepped = true;
  }

  #watchSocket(): void {
    this.#hasStepped = false;
    this.#nextCheck = this.timers.after(BLOCKED_MS, () => {
      if (!this.#hasStepped && this.isBlocked()) this.end();
      else this.#watchSocket();
    });
  }

  end(): void {
    this.#limit?.cancel();
    this.#nextCheck?.cancel();
    this.isOver = true;
    this.#over.resolve();
  }
}
