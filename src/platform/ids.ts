/** Injected so that tests can predict the ids that the broker creates. */
export interface Ids {
  /**
   * Returns a new message id: a UUIDv7 (RFC 9562, section 5.7) of 36 lower-case characters.
   * @param ms the Unix time in the id, by default the present. A received message passes that of its
   * timestamp, because a bridge's peer takes a value for a copy if the two differ.
   */
  messageId(ms?: number): string;
  /** Returns at most 4,096 random bytes as lower-case hexadecimal. */
  token(bytes: number): string;
}

const DIGITS = Array.from("0123456789abcdef", (digit) => digit.charCodeAt(0));
/** The positions of the pairs of random hexadecimal digits in a UUID string. */
const RANDOM_PAIRS = [14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
const VERSION_AT = 14, VARIANT_AT = 19;
const POOL_BYTES = 4096;

/** For speed, random bytes come from a pool, and the time is formatted once per millisecond. */
export function randomIds(nowMs: () => number = Date.now): Ids {
  const pool = new Uint8Array(POOL_BYTES);
  let used = POOL_BYTES;
  let timeMs = -1;
  // Ids are built from character codes, because V8 stores a concatenated string as a tree that must
  // be flattened when it is first read.
  const codes = Array.from({ length: 36 }, () => "-".charCodeAt(0));

  function take(count: number): number {
    if (used + count > POOL_BYTES) {
      crypto.getRandomValues(pool);
      used = 0;
    }
    const at = used;
    used += count;
    return at;
  }

  return {
    messageId(ms = nowMs()) {
      if (ms !== timeMs) {
        timeMs = ms;
        const hex = Math.trunc(ms).toString(16).padStart(12, "0");
        for (let i = 0; i < 12; i++) codes[i < 8 ? i : i + 1] = hex.charCodeAt(i);
      }
      const at = take(RANDOM_PAIRS.length);
      for (let i = 0; i < RANDOM_PAIRS.length; i++) {
        codes[RANDOM_PAIRS[i]] = DIGITS[pool[at + i] >> 4];
        codes[RANDOM_PAIRS[i] + 1] = DIGITS[pool[at + i] & 15];
      }
      codes[VERSION_AT] = DIGITS[7];
      codes[VARIANT_AT] = DIGITS[8 | pool[at + 2] >> 4 & 3];
      return String.fromCharCode.apply(null, codes);
    },
    token(bytes) {
      const at = take(bytes);
      return pool.subarray(at, at + bytes).toHex();
    },
  };
}
