import type { Provider } from "../../storage/contract.ts";

/**
 * How many batches of requests from one connection may wait for storage. A batch has
 * `publish_batch` requests. At this limit, the broker stops reading from the connection.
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
   * Returns undefined if the broker may read more from the connection, or a promise to wait for
   * first. Reading must wait while storage is overloaded or too many requests are pending.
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

  /**
   * Updates the number (`steps`) and total size (`bytes`) of the requests that wait for storage.
   * Negative values subtract finished requests.
   */
  waits(steps: number, bytes: number): void {
    this.#steps += steps;
    this.#bytes += bytes;
    if (steps < 0 && !this.#full) this.wake();
  }

  /**
   * Returns a promise that resolves at the next call of `wake`. The connection waits for it while
   * reading is paused. Only one caller may wait at a time.
   */
  paused(): Promise<void> {
    return new Promise((resolve) => this.#resume = resolve);
  }

  wake(): void {
    const resume = this.#resume;
    this.#resume = undefined;
    resume?.();
  }
}
