import type { Nanoseconds } from "../../platform/clock.ts";
import type { Offset } from "../record.ts";
import { HASHED_LEVELS, hashLevels, type Literal } from "./levels.ts";

/** Values that one summary is made for. */
export const SUMMARY_VALUES = 128;

/** Later than every time. */
export const NEVER: Nanoseconds = 2n ** 63n - 1n;

/** What a sweep removes; 0n stands for none. */
export interface RemovalCutoffs {
  readonly valuesBefore: Nanoseconds;
  readonly deletionsBefore: Nanoseconds;
  /** Values whose Message Expiry Interval has run out at this time. */
  readonly expiredAt: Nanoseconds;
}

/** With three probes, and two levels of its own in each topic, one summary in 200 is read in vain. */
const BLOOM_BITS = 4096;
const PROBES = 3;

const hashes = new Int32Array(HASHED_LEVELS);

/** When a message runs out that was received at `time` with an expiry of `seconds`. */
export function expiryOf(time: Nanoseconds, seconds: number | undefined): Nanoseconds {
  return seconds === undefined ? NEVER : time + BigInt(seconds) * 1_000_000_000n;
}

/**
 * What can be said of some values of a latest store without reading them. It errs to one side only: what
 * was replaced, removed or rolled back may still be in it, and nothing that is there is missing.
 */
export class ValueSummary {
  highestOffset: Offset = 0;
  oldestValue = NEVER;
  oldestDeletion = NEVER;
  firstExpiry = NEVER;
  /** A Bloom filter of the levels of their topics. */
  readonly #levels = new Uint8Array(BLOOM_BITS / 8);

  addTopic(topic: string): void {
    for (let level = hashLevels(topic, hashes) - 1; level >= 0; level--) {
      for (let probe = 0; probe < PROBES; probe++) {
        const bit = bitOf(hashes[level], probe);
        this.#levels[bit >>> 3] |= 1 << (bit & 7);
      }
    }
  }

  addValue(offset: Offset, time: Nanoseconds, deletion: boolean, expiry: number | undefined): void {
    if (offset > this.highestOffset) this.highestOffset = offset;
    if (time === 0n) return;
    if (deletion && time < this.oldestDeletion) this.oldestDeletion = time;
    if (!deletion && time < this.oldestValue) this.oldestValue = time;
    const end = expiryOf(time, expiry);
    if (end < this.firstExpiry) this.firstExpiry = end;
  }

  /** Whether a value at or above `from` may be here whose topic has all of `literals`. */
  mayHave(literals: readonly Literal[], from: Offset): boolean {
    if (this.highestOffset < from) return false;
    for (const { hash } of literals) {
      for (let probe = 0; probe < PROBES; probe++) {
        const bit = bitOf(hash, probe);
        if ((this.#levels[bit >>> 3] & 1 << (bit & 7)) === 0) return false;
      }
    }
    return true;
  }

  mayBeDue({ valuesBefore, deletionsBefore, expiredAt }: RemovalCutoffs): boolean {
    return this.oldestValue < valuesBefore || this.oldestDeletion < deletionsBefore ||
      this.firstExpiry <= expiredAt;
  }
}

function bitOf(hash: number, probe: number): number {
  return hash >>> 10 * probe & BLOOM_BITS - 1;
}
