import { endsWithin } from "../../platform/async/waiting.ts";
import type { Clock } from "../../platform/time/clock.ts";

/** Repairs get one part in this many of the time. */
const SHARE = 2_000;
/** So much work needs no rest after a calm time, so that a backlog is repaired at once. */
const FREE_WORK_MS = 300;
/** One huge repair must not hold up all others for hours. */
const LONGEST_WAIT_MS = 900_000;

/** Each rollup that asked earlier has this long to begin first. One that is stuck blocks nobody. */
const HEAD_START_MS = 15_000;
/** A rollup counts no new rows while it waits for another's repair, so it soon gives up. */
const PATIENCE_MS = 1_000;

/** Limits the time that all rollups together spend on repairing their means over time. */
export class RepairBudget {
  /** The monotonic time from which a further repair may begin. */
  #freeAt = -Infinity;
  readonly #queue = new Set<string>();
  #running: Promise<void> | undefined;

  /** Puts the rollup into the queue, and returns true if it is its turn. */
  allows(rollup: string, monotonic: number): boolean {
    this.#queue.add(rollup);
    return monotonic >= this.#freeAt &&
      monotonic >= this.#freeAt + HEAD_START_MS * [...this.#queue].indexOf(rollup);
  }

  /** Runs one repair at a time. Returns false if this one has to wait for a later turn. */
  async spend(rollup: string, clock: Clock, repair: () => Promise<void>): Promise<boolean> {
    while (this.#running) if (!await endsWithin(this.#running, PATIENCE_MS)) return false;
    const began = clock.monotonic();
    if (!this.allows(rollup, began)) return false;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#running = promise;
    try {
      await repair();
      return true;
    } finally {
      const ended = clock.monotonic();
      const from = Math.max(this.#freeAt, ended - SHARE * FREE_WORK_MS);
      this.#freeAt = Math.min(from + SHARE * (ended - began), ended + LONGEST_WAIT_MS);
      this.#queue.delete(rollup);
      this.#running = undefined;
      resolve();
    }
  }
}
