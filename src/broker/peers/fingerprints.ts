/**
 * The fingerprints of the newest records of one sender, as a pure structure. `fingerprint_store.ts`
 * stores them, and `resends.ts` asks them.
 */

const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const HASH_LENGTH = 10;
/** The hash, and one digit for the number of stores that must have it. */
export const FINGERPRINT_LENGTH = HASH_LENGTH + 1;

/**
 * Returns 60 bits as text. They are stored, so the function must never change. It need not be
 * cryptographic, because a sender's records are compared only with each other.
 */
export function recordHash(text: string): string {
  let a = 0x243f6a88;
  let b = 0x13198a2e;
  // The last rounds take no input, and spread the last characters over all bits.
  for (let at = 0; at < text.length + 3; at++) {
    a = Math.imul(a ^ (at < text.length ? text.charCodeAt(at) : 0), 0x9e3779b1);
    b = Math.imul(b ^ (a >>> 15) ^ (a << 17), 0x85ebca6b);
    a ^= (b >>> 13) ^ (b << 19);
  }
  let hash = "";
  for (let shift = 2; shift < 32; shift += 6) {
    hash += DIGITS[(a >>> shift) & 63] + DIGITS[(b >>> shift) & 63];
  }
  return hash;
}

/** @param stores how many stores get the record */
export function fingerprintOf(hash: string, stores: number): string {
  return hash + DIGITS[Math.min(stores, DIGITS.length - 1)];
}

/** Fingerprints are joined into texts, oldest first, because a set would need ten times the memory. */
export class Fingerprints {
  /** Changes only at a `merge`, so that it is seldom written. */
  older = "";
  newer = "";
  /** How many characters the present connection has added. */
  #ofConnection = 0;

  get length(): number {
    return this.older.length + this.newer.length;
  }

  /** True while any fingerprint from before the present connection is left. */
  get hasEarlier(): boolean {
    return this.length > this.#ofConnection;
  }

  connected(): void {
    this.#ofConnection = 0;
  }

  add(fingerprints: string): void {
    this.newer += fingerprints;
    this.#ofConnection += fingerprints.length;
  }

  /** Takes a stored `newer`, of which `older` may have a part. */
  restore(newer: string): void {
    const all = newer.match(new RegExp(`.{${FINGERPRINT_LENGTH}}`, "g")) ?? [];
    this.newer = all.filter((each) => !this.older.includes(each)).join("");
  }

  remove(fingerprint: string): void {
    const before = this.length;
    this.older = this.older.replace(fingerprint, "");
    this.newer = this.newer.replace(fingerprint, "");
    this.#ofConnection = Math.max(0, this.#ofConnection - before + this.length);
  }

  /** Moves `newer` into `older`, and keeps no more than the newest `most` fingerprints. */
  merge(most: number): void {
    const excess = Math.max(0, this.length - most * FINGERPRINT_LENGTH);
    const newer = this.newer.slice(Math.max(0, excess - this.older.length));
    // `join` makes a copy, whereas a slice would keep the dropped part in memory.
    this.older = [this.older.slice(excess), newer].join("");
    this.newer = "";
  }

  /** Returns how many stores got the record, if an earlier connection has brought it. */
  storesOf(hash: string): number | undefined {
    let end = this.length - this.#ofConnection;
    for (const text of [this.older, this.newer]) {
      const at = end > 0 ? text.indexOf(hash) : -1;
      if (at % FINGERPRINT_LENGTH === 0 && at < end) return DIGITS.indexOf(text[at + HASH_LENGTH]);
      end -= text.length;
    }
  }
}
