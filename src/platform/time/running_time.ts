import type { Clock } from "./clock.ts";
import type { Timer, Timers } from "./timers.ts";

/** Checkpoints begin close together, so that a board which often loses power still gets on. */
const FIRST_CHECKPOINT_MS = 60_000;

/** This spares an SD card. A kill lengthens a countdown by this much at most. */
const LONGEST_CHECKPOINT_MS = 3_600_000;

/**
 * Counts down a time of running, such as "a day of running". It never reads the wall clock. It stores
 * nothing itself: its owner stores `leftMs` at each checkpoint and at a stop, and passes it to the
 * next run.
 */
export class RunningCountdown {
  readonly #endsAt: number;
  #timer: Timer | undefined;

  /** @param checkpoint is called now and then, and a last time with 0 */
  constructor(
    private readonly time: { readonly clock: Clock; readonly timers: Timers },
    leftMs: number,
    private readonly checkpoint: (leftMs: number) => void,
  ) {
    this.#endsAt = time.clock.monotonic() + leftMs;
    this.#plan(FIRST_CHECKPOINT_MS);
  }

  /** A whole number, and never negative. */
  get leftMs(): number {
    return Math.max(0, Math.ceil(this.#endsAt - this.time.clock.monotonic()));
  }

  /** No checkpoint follows. */
  stop(): void {
    this.#timer?.cancel();
  }

  #plan(delayMs: number): void {
    this.#timer = this.time.timers.after(Math.min(delayMs, this.leftMs), () => {
      const { leftMs } = this;
      if (leftMs > 0) this.#plan(Math.min(2 * delayMs, LONGEST_CHECKPOINT_MS));
      this.checkpoint(leftMs);
    });
  }
}
