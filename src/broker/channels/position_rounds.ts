import type { Timers } from "../../platform/timers.ts";

/**
 * The maximum number of readers that are checked in one step. This limits the rate of writes,
 * however many clients there are.
 */
const READERS_A_STEP = 256;
const LONGEST_STEP_MS = 10_000;

interface Follower {
  /**
   * Schedules a write of the reader's position if the reader is caught up and its stored position
   * is behind.
   */
  storeFollowing(): void;
}

/**
 * Periodically stores the positions of the caught-up readers of a channel with retention, while
 * records arrive. Those readers skip non-matching records without storing that. After a power cut,
 * retention would otherwise overtake the old stored position and end the session of a reader that
 * had missed nothing.
 */
export class PositionRounds {
  readonly #stepMs: number;
  #round: Iterator<Follower> | undefined;
  /** True if records have arrived since the last round began. */
  #due = false;
  #armed = false;

  constructor(
    private readonly readers: ReadonlyMap<unknown, Follower>,
    private readonly timers: Timers,
    retentionPeriodMs = Infinity,
  ) {
    this.#stepMs = Math.min(LONGEST_STEP_MS, retentionPeriodMs / 10);
  }

  recorded(): void {
    this.#due = true;
    if (!this.#armed) this.#arm();
  }

  #arm(): void {
    this.#armed = true;
    this.timers.after(this.#stepMs, () => {
      this.#armed = false;
      this.#step();
      if (this.#due || this.#round !== undefined) this.#arm();
    });
  }

  #step(): void {
    if (this.#round === undefined) this.#due = false;
    const round = this.#round ?? this.readers.values();
    this.#round = undefined;
    for (let checked = 0; checked < READERS_A_STEP; checked++) {
      const next = round.next();
      if (next.done) return;
      next.value.storeFollowing();
    }
    this.#round = round;
  }
}
