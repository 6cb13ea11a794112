/**
 * The time limit of one busy-wait for another thread. The limit is 0 on a single core, where
 * busy-waiting would keep the other thread from running.
 */
const LONGEST_MS = navigator.hardwareConcurrency > 1 ? 0.25 : 0;
/**
 * The maximum number of busy-waits that are skipped in a row. Busy-waits are skipped after one has
 * timed out, to avoid wasting CPU time.
 */
const MOST_SKIPPED = 64;
/**
 * The number of times that a busy-wait reads the shared memory before it checks its time limit
 * again.
 */
const POLLS = 32;

/**
 * Busy-waits briefly for another thread to change a value in shared memory. Sleeping and waking
 * would take longer than a small commit. If the waits keep timing out, as on a slow or busy
 * machine, busy-waiting is used less and less often.
 */
export class Spin {
  #skips = 0;
  #misses = 0;

  constructor(private readonly longestMs = LONGEST_MS) {}

  /**
   * Returns true if the caller should busy-wait this time. Returns false on a single core, and for
   * some calls after a timeout. Call this once per wait.
   */
  worthwhile(): boolean {
    return this.longestMs > 0 && --this.#skips < 0;
  }

  /** Spins until `words[word]` differs from `value`, or until the time limit. */
  while(words: Int32Array, word: number, value: number): void {
    const until = performance.now() + this.longestMs;
    do {
      for (let poll = 0; poll < POLLS; poll++) {
        if (Atomics.load(words, word) !== value) {
          this.#misses >>= 1;
          return;
        }
      }
    } while (performance.now() < until);
    this.#skips = this.#misses;
    this.#misses = Math.min(2 * this.#misses + 1, MOST_SKIPPED);
  }
}
