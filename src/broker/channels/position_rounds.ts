import type { Timers } from "../../platform/timers.ts";

/** So many readers are looked at in one go, which bounds what a fleet of any size writes. */
const READERS_A_STEP = 256;
const LONGEST_STEP_MS = 10_000;

interface Follower {
  /** Has its position written if it stands at the channel's end and the stored one does not. */
  storeFollowing(): void;
}

/**
 * Goes round the readers of a channel with retention while records come, so that their stored positions
 * keep up with what they step over. After a power cut, retention would pass an old position and end the
 * session of a reader that had missed nothing.
 */
export class PositionRounds {
  readonly #stepMs: number;
  #round: Iterator<Follower> | undefined;
  /** Records have come since the last round began. */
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
    for (let looked = 0; looked < READERS_A_STEP; looked++) {
      const next = round.next();
      if (next.done) return;
      next.value.storeFollowing();
    }
    this.#round = round;
  }
}
