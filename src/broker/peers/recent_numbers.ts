/** One bit each, because a centre has such a set for each of thousands of connections. */
export const RECENT_NUMBERS = 2_048;

/** A set of whole numbers that forgets those which are `RECENT_NUMBERS` or more below its highest. */
export class RecentNumbers {
  readonly #bits = new Uint8Array(RECENT_NUMBERS / 8);
  #highest = 0;

  add(number: number): void {
    if (number <= this.#highest - RECENT_NUMBERS) return;
    if (number >= this.#highest + RECENT_NUMBERS) this.#bits.fill(0);
    else for (let n = this.#highest + 1; n < number; n++) this.#bits[byteOf(n)] &= ~bitOf(n);
    this.#highest = Math.max(this.#highest, number);
    this.#bits[byteOf(number)] |= bitOf(number);
  }

  has(number: number): boolean {
    return number <= this.#highest && number > this.#highest - RECENT_NUMBERS &&
      (this.#bits[byteOf(number)] & bitOf(number)) !== 0;
  }
}

function byteOf(number: number): number {
  return number % RECENT_NUMBERS >> 3;
}

function bitOf(number: number): number {
  return 1 << number % 8;
}
