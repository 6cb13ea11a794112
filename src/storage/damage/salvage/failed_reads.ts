/**
 * Remembers the reads of a salvage that have failed, to repeat them at its end. A salvage goes past
 * whatever fails, so a disk that is away for a moment would otherwise cost sound rows.
 */
import {
  isDamaged,
  SQLITE_ERROR,
  SQLITE_TOOBIG,
  sqliteCode,
} from "../../sqlite/errors/result_codes.ts";
import { BEFORE_SECOND_READ_MS, pauseThread } from "../files/second_read.ts";

/** SQLite's codes for a table that it could not define, and for a wild length. */
const UNREADABLE = [SQLITE_ERROR, SQLITE_TOOBIG];

/** Beyond this number, every other read is forgotten. */
const MOST_REMEMBERED = 10_000;

/** A read that had failed works now, so the salvage must begin again. */
export class FailureHasPassed extends Error {}

export function isUnreadable(error: unknown): boolean {
  return isDamaged(error) || UNREADABLE.includes(sqliteCode(error)!);
}

export function fails(read: () => unknown): boolean {
  try {
    read();
    return false;
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return true;
  }
}

export class FailedReads {
  #reads: (() => unknown)[] = [];
  #lastAt = -Infinity;

  get isEmpty(): boolean {
    return this.#reads.length === 0;
  }

  /** `read` must change nothing. */
  add(read: () => unknown): void {
    if (this.#reads.length === MOST_REMEMBERED) this.#reads = this.#reads.filter((_, i) => i % 2);
    this.#reads.push(read);
    this.#lastAt = performance.now();
  }

  pause(): void {
    pauseThread(Math.max(0, this.#lastAt + BEFORE_SECOND_READ_MS - performance.now()));
  }

  /** Repeats and forgets the reads. */
  failAgain(): boolean {
    return this.#reads.splice(0).every(fails);
  }
}
