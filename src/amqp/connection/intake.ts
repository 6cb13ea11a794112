import type { Provider } from "../../storage/contract.ts";

/**
 * The number of publishes and methods of one connection that may wait for storage, as a multiple of
 * `publish_batch`.
 */
const WAITING_BATCHES = 4;
const WAITING_BYTES = 8 * 1024 * 1024;

/**
 * Counts the operations and bytes of one connection that wait for storage, and pauses reading when
 * they reach the limit.
 */
export class Intake {
  #steps = 0;
  #bytes = 0;
  #resume: (() => void) | undefined;
  readonly #most: number;

  constructor(publishBatch: number) {
    this.#most = publishBatch * WAITING_BATCHES;
  }

  get #full(): boolean {
    return this.#steps >= this.#most || this.#bytes >= WAITING_BYTES;
  }

  /**
   * Returns undefined if the connection may be read. Otherwise returns a promise that resolves when
   * less work is waiting, or when the overloaded provider accepts writes again.
   */
  untilRoom(publishing: { saturated: boolean }, provider: Provider): Promise<void> | undefined {
    if (publishing.saturated && this.#steps > 0) {
      publishing.saturated = false;
      if (!provider.accepting) {
        provider.onceAccepting(() => this.wake());
        return this.paused();
      }
    }
    return this.#full ? this.paused() : undefined;
  }

  /** Adds operations and bytes to the waiting work. Negative values remove them. */
  waits(steps: number, bytes: number): void {
    this.#steps += steps;
    this.#bytes += bytes;
    if (steps < 0 && !this.#full) this.wake();
  }

  /** Resolves at the next call of `wake`. Only one caller may wait at a time. */
  paused(): Promise<void> {
    return new Promise((resolve) => this.#resume = resolve);
  }

  wake(): void {
    const resume = this.#resume;
    this.#resume = undefined;
    resume?.();
  }
}
