import { HASHED_LEVELS, hashLevels } from "./levels.ts";

/** About 1 lookup in 200 is a false positive at 10,000 prefixes, and 1 in 10 at 50,000. */
const INDEX_BITS = 18;
const MASK = 2 ** INDEX_BITS - 1;

const hashes = new Int32Array(HASHED_LEVELS);

/**
 * A Bloom filter of topics and of their leading levels. Nothing is ever removed, so it gives false
 * positives, but never false negatives.
 */
export class TopicPrefixes {
  readonly #bits = new Uint8Array(2 ** INDEX_BITS / 8);

  add(topic: string): void {
    const levels = hashLevels(topic, hashes);
    for (let level = 0, hash = 0; level < levels; level++) {
      hash = extended(hash, level);
      this.#set(hash & MASK);
      this.#set(hash >>> 32 - INDEX_BITS);
    }
  }

  /** Only the levels before the first wildcard are compared. */
  mayMatch(filter: string): boolean {
    const wildcard = filter.search(/[+#]/);
    if (wildcard === 0) return true;
    const levels = hashLevels(wildcard < 0 ? filter : filter.slice(0, wildcard - 1), hashes);
    let hash = 0;
    for (let level = 0; level < levels; level++) hash = extended(hash, level);
    return this.#has(hash & MASK) && this.#has(hash >>> 32 - INDEX_BITS);
  }

  #set(bit: number): void {
    this.#bits[bit >>> 3] |= 1 << (bit & 7);
  }

  #has(bit: number): boolean {
    return (this.#bits[bit >>> 3] & 1 << (bit & 7)) !== 0;
  }
}

function extended(hash: number, level: number): number {
  return Math.imul(hash, 31) + hashes[level] | 0;
}
