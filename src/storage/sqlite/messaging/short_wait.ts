/** On a single core, busy-waiting would keep the other thread from running. */
const LONGEST_SPIN_MS = navigator.hardwareConcurrency > 1 ? 0.25 : 0;
/** This is long enough for a small commit on a slow processor. */
const LONGEST_SLEEP_MS = 2;
/** The most waits in a row that a thread skips after its waits have timed out. */
const MOST_SKIPPED = 64;
const POLLS = 32;

/**
 * Blocks a thread briefly until another thread changes a value in shared memory. If the waits keep
 * timing out, as with a busy machine or a stalled disk, the thread waits less and less often.
 */
abstract class ShortWait {
  #skips = 0;
  #misses = 0;

  constructor(protected readonly longestMs: number) {}

  /** Call this once before each wait. */
  worthwhile(): boolean {
    return this.longestMs > 0 && --this.#skips < 0;
  }

  while(words: Int32Array, word: number, value: number): void {
    if (this.changesInTime(words, word, value)) {
      this.#misses >>= 1;
      return;
    }
    this.#skips = this.#misses;
    this.#misses = Math.min(2 * this.#misses + 1, MOST_SKIPPED);
  }

  protected abstract changesInTime(words: Int32Array, word: number, value: number): boolean;
}

/** A busy-wait has the shortest delay, but it uses the processor for the whole wait. */
export class Spin extends ShortWait {
  constructor(longestMs = LONGEST_SPIN_MS) {
    super(longestMs);
  }

  protected changesInTime(words: Int32Array, word: number, value: number): boolean {
    const until = performance.now() + this.longestMs;
    do {
      for (let poll = 0; poll < POLLS; poll++) {
        if (Atomics.load(words, word) !== value) return true;
      }
    } while (performance.now() < until);
    return false;
  }
}

/** Uses no processor time. The other thread must call `Atomics.notify` after the change. */
export class Sleep extends ShortWait {
  constructor(longestMs = LONGEST_SLEEP_MS) {
    super(longestMs);
  }

  protected changesInTime(words: Int32Array, word: number, value: number): boolean {
    return Atomics.wait(words, word, value, this.longestMs) !== "timed-out";
  }
}
