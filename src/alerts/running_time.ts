import { type Clock, toMilliseconds } from "../platform/time/clock.ts";

/** How often the running time is stored, and so how far a kill can set a period back. */
export const CHECKPOINT_MS = 600_000;

/** If a tick comes this late, the process has stood still, and could not have heard a device. */
const STALL_MS = 5_000;

/** What the clocks showed at a checkpoint. */
export interface TimeNote {
  readonly running: number;
  readonly listening: number;
  readonly wall: number;
  readonly unbrokenMs: number;
}

/** The clocks of all periods, in milliseconds. They go on from an earlier run's last checkpoint. */
export class RunningTime {
  /** The monotonic time at which `running` would have shown zero. */
  readonly #origin: number;
  #isListening = false;
  #outageMs = 0;
  #hearingSince = 0;
  #tickedAt: number;

  constructor(
    private readonly clock: Clock,
    private readonly earlier: TimeNote = { running: 0, listening: 0, wall: 0, unbrokenMs: 0 },
  ) {
    this.#tickedAt = clock.monotonic();
    this.#origin = this.#tickedAt - earlier.running;
  }

  /** Call it once devices can connect. */
  listen(): void {
    this.#isListening = true;
    this.#tickedAt = this.clock.monotonic();
    this.#outageMs = this.running() - this.earlier.listening;
  }

  running(): number {
    return Math.round(this.clock.monotonic() - this.#origin);
  }

  /** Takes a time of `running`. */
  isOfThisRun(at: number): boolean {
    return at >= this.earlier.running;
  }

  /** Like `running`, but it stands still while the broker cannot take messages. */
  listening(): number {
    return this.#isListening ? this.running() - this.#outageMs : this.earlier.listening;
  }

  /** In Unix milliseconds. */
  wall(): number {
    return toMilliseconds(this.clock.wall());
  }

  /** Takes the monotonic time since which the tables have had their present routes. */
  routedSince(monotonic: number): void {
    this.#hearingSince = Math.max(this.#hearingSince, monotonic);
  }

  /** @param isOutage true if devices may have been shut out since the last tick */
  tick(isOutage: boolean): void {
    const now = this.clock.monotonic();
    if (isOutage || now - this.#tickedAt > STALL_MS) {
      this.#outageMs += Math.round(now - this.#tickedAt);
      this.#hearingSince = now;
    }
    this.#tickedAt = now;
  }

  /** Returns how long the broker has surely listened since it received a row. */
  listenedSince(receivedAt: number): number {
    const { wall, unbrokenMs } = this.note;
    const thisRun = Math.max(0, Math.min(wall - receivedAt, unbrokenMs));
    const before = this.earlier.wall - receivedAt;
    const isRecent = before > 0 && before <= Math.min(this.earlier.unbrokenMs, CHECKPOINT_MS);
    return Math.round(thisRun + (isRecent && wall > this.earlier.wall ? before : 0));
  }

  get note(): TimeNote {
    const unbrokenMs = this.clock.monotonic() - this.#hearingSince;
    return { running: this.running(), listening: this.listening(), wall: this.wall(), unbrokenMs };
  }
}
