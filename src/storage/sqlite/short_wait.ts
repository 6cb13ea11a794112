/**
 * The time limit of one busy-wait for another thread. The limit is 0 on a single core, where
 * busy-waiting would keep the other thread from running.
 */
const LONGEST_MS = navigator.hardwareConcurrency > 1 ? 0.25 : 0;
/**
 * After a busy-wait times out, busy-waiting is skipped for the next few waits, to save CPU time.
 * This is the maximum number of consecutive skips.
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
   * Returns true if the caller should busy-wait for the other thread. Call this once before each
   * wait. The result is false on a single core. It is also false for a while after busy-waits have
   * timed out, to save CPU time.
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
