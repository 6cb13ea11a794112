/** On one core, a thread that spins keeps away the one that it waits for. */
const LONGEST_MS = navigator.hardwareConcurrency > 1 ? 0.25 : 0;
/** Waits that are left out after spins in vain, at most. */
const MOST_SKIPPED = 64;
/** Looks at the word between two at the clock. */
const LOOKS = 32;

/**
 * Watches a word of shared memory for a moment, because falling asleep and being woken takes longer than a
 * small commit. Where that does not pay, as on a slow or busy machine, it is tried less and less often.
 */
export class Spin {
  #skips = 0;
  #misses = 0;

  constructor(private readonly longestMs = LONGEST_MS) {}

  /** Whether the wait at hand is worth a spin. Asked once for each. */
  worthwhile(): boolean {
    return this.longestMs > 0 && --this.#skips < 0;
  }

  /** Returns when the word is no longer `value`, or the time is up. */
  while(words: Int32Array, word: number, value: number): void {
    const until = performance.now() + this.longestMs;
    do {
      for (let look = 0; look < LOOKS; look++) {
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
