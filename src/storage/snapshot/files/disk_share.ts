import { Fifo } from "../../../platform/collections/fifo.ts";

/** Half of the runtime's threads. */
const SHARED_THREADS = 16;

let runningInAll = 0;

/**
 * Bounds the operations on snapshot folders, each of which holds a thread. A folder can always run
 * one, so it is saved even while the disk of another hangs.
 */
export class DiskShare {
  #running = 0;
  readonly #waiting = new Fifo<() => void>();

  async run<T>(operation: () => Promise<T>): Promise<T> {
    while (this.#running > 0 && runningInAll >= SHARED_THREADS) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#running++;
    runningInAll++;
    try {
      return await operation();
    } finally {
      this.#running--;
      runningInAll--;
      const free = Math.max(1, SHARED_THREADS - runningInAll);
      for (let n = Math.min(free, this.#waiting.length); n > 0; n--) this.#waiting.shift()!();
    }
  }
}
