/**
 * The longest spin. It is 0 on a single core, where spinning would block the thread that is being
 * waited for.
 */
const LONGEST_MS = navigator.hardwareConcurrency > 1 ? 0.25 : 0;
/** The maximum number of waits that skip spinning after spins have timed out. */
const MOST_SKIPPED = 64;
/** How often to poll the shared memory between two reads of the clock. */
const POLLS = 32;

/**
 * Busy-waits briefly on a word of shared memory, because sleeping and waking take longer than a
 * small commit. If spins keep timing out, as on a slow or busy machine, it spins less and less
 * often.
 */
export class Spin {
  #skips = 0;
  #misses = 0;

  constructor(private readonly longestMs = LONGEST_MS) {}

  /** Returns whether to spin for the current wait. Call it once per wait. */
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
