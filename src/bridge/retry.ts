import type { BridgeConfiguration } from "../config/bridges.ts";
import type { Timer, Timers } from "../platform/timers.ts";

/** A wait that doubles with each failure, and is jittered so that a fleet does not return as one. */
export class Retry {
  /** Attempts after a failure, since the start. */
  count = 0;
  #failures = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly bounds: Pick<BridgeConfiguration, "retryMinMs" | "retryMaxMs">,
    private readonly timers: Timers,
    private readonly attempt: () => void,
  ) {}

  get waiting(): boolean {
    return this.#timer !== undefined;
  }

  /** Plans the next attempt, unless one is planned. */
  failed(atLeastMs = 0): void {
    if (this.waiting) return;
    const { retryMinMs, retryMaxMs } = this.bounds;
    const longest = Math.min(retryMaxMs, retryMinMs * 2 ** this.#failures++);
    this.#timer = this.timers.after(atLeastMs + longest * (1 + Math.random()) / 2, () => {
      this.#timer = undefined;
      this.count++;
      this.attempt();
    });
  }

  /** No attempt is planned, and the next wait is the shortest. */
  reset(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#failures = 0;
  }
}
