import type { Clock } from "../time/clock.ts";

/** How long background work may run before it yields to the event loop. */
const STRETCH_MS = 4;

/** Call `await pace.yieldIfDue()` between its steps. */
export class Pace {
  #began: number;

  constructor(
    private readonly clock: Clock,
    private readonly stretchMs = STRETCH_MS,
    private readonly pauseMs = 0,
  ) {
    this.#began = clock.monotonic();
  }

  /** Returns undefined if no pause is needed yet. */
  yieldIfDue(): Promise<void> | undefined {
    if (this.clock.monotonic() - this.#began < this.stretchMs) return undefined;
    return new Promise((resolve) =>
      setTimeout(() => {
        this.#began = this.clock.monotonic();
        resolve();
      }, this.pauseMs)
    );
  }
}
