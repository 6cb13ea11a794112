/**
 * The wall clock of a machine whose time may be set while the broker runs.
 *
 * An era is the time between two steps. The clock has milliseconds only, so the six digits of a stamp below
 * them carry the number of its era. That tells a stamp from before a step from one after it and from those
 * of other runs, wherever a copy of it lies, and a stamp that is put right twice moves once.
 */

const MS = 1_000_000n;

/** A smaller change is taken as it comes. */
const LEAST_STEP_MS = 1_000;

/** The time since boot has whole seconds, so two readings of it may be this far off. */
const BOOT_TIME_ERROR_MS = 2_000;

/** A reading that took longer was interrupted, and would look like a step. */
const LONGEST_READING_MS = 100;

/**
 * A step reaches back this many times its size. Two seconds after a month are drift: the month's stamps were
 * right when they were made, and rewriting them would cost the whole database.
 */
const REACH = 1_000;

/** The stamps of the eras `firstEpoch` to `epoch`, from `from` on, move `by` nanoseconds and into the next era. */
export interface ClockStep {
  readonly firstEpoch: bigint;
  readonly epoch: bigint;
  readonly from: bigint;
  readonly by: bigint;
}

/** In milliseconds. */
export interface TimeSources {
  monotonic(): number;
  wall(): number;
  /** Unlike `monotonic`, it goes on while the machine sleeps. */
  sinceBoot(): number;
}

export function epochOf(stamp: bigint): bigint {
  return stamp % MS;
}

/** Never 0, which stamps without an era have; half of the numbers are left for the steps of a run. */
export function randomEpoch(): bigint {
  return BigInt(1 + Math.floor(Math.random() * 500_000));
}

export class SteppingClock {
  readonly #steps: ClockStep[] = [];
  #follower: ((step: ClockStep) => Promise<void>) | undefined;
  /** Until the follower is done with a step. */
  #stepping: Promise<void> | undefined;
  readonly #holders = new Set<Promise<unknown>>();
  /** What the system's time has jumped and this clock has not yet. */
  #pendingMs = 0;
  /** How far the wall time and the time since boot are ahead of the monotonic one. */
  #ahead: { wall: number; boot: number } | undefined;
  #lastMs = NaN;
  #last = 0n;
  #epoch: bigint;
  #began: bigint | undefined;

  constructor(private readonly sources: TimeSources, private readonly firstEpoch: bigint) {
    this.#epoch = firstEpoch;
  }

  /** No stamp of this run is earlier. Undefined until `watch`. */
  get began(): bigint | undefined {
    return this.#began;
  }

  readonly monotonic = (): number => this.sources.monotonic();

  /** A batch of publishes shares one BigInt. */
  readonly wall = (): bigint => {
    if (this.sources.wall() !== this.#lastMs) this.#read();
    return this.#last;
  };

  /** From now on, a jump of the system's time is held back until a follower takes it. */
  watch(): void {
    const { wall, monotonic } = this.#reading();
    this.#ahead = { wall: wall - monotonic, boot: this.sources.sinceBoot() - monotonic };
    this.#began = BigInt(wall - LEAST_STEP_MS) * MS;
  }

  /** `follower` is called in the turn of each step, one at a time, and does not reject. */
  follow(follower: (step: ClockStep) => Promise<void>): void {
    this.#follower = follower;
    this.#read();
  }

  async holdStill<T>(work: () => Promise<T>): Promise<T> {
    this.wall();
    while (this.#stepping !== undefined) await this.#stepping;
    const { promise: holder, resolve: done } = Promise.withResolvers<void>();
    this.#holders.add(holder);
    try {
      return await work();
    } finally {
      this.#holders.delete(holder);
      done();
    }
  }

  adjustForClockStep(stamp: bigint): bigint {
    const steps = this.#steps;
    if (steps.length === 0 || stamp === this.#last) return stamp;
    for (let i = Number(epochOf(stamp) - this.firstEpoch); i >= 0 && i < steps.length; i++) {
      const { from, by, epoch } = steps[i];
      if (stamp >= from) stamp += by + epoch + 1n - epochOf(stamp);
    }
    return stamp;
  }

  #reading(): { wall: number; monotonic: number } {
    for (;;) {
      const monotonic = this.sources.monotonic();
      const wall = this.sources.wall();
      if (this.sources.monotonic() - monotonic < LONGEST_READING_MS) return { wall, monotonic };
    }
  }

  #read(): void {
    const { wall, monotonic } = this.#reading();
    this.#pendingMs += this.#jump(wall, monotonic);
    this.#lastMs = wall;
    this.#last = BigInt(wall - this.#pendingMs) * MS + this.#epoch;
    if (this.#pendingMs === 0 || this.#follower === undefined) return;
    this.#stepping ??= this.#step(this.#follower).finally(() => this.#stepping = undefined);
  }

  /** By how much the time was set since the last reading. Time that the machine slept has really passed. */
  #jump(wall: number, monotonic: number): number {
    const ahead = this.#ahead;
    if (ahead === undefined) return 0;
    const jump = Math.round(wall - monotonic - ahead.wall);
    ahead.wall = wall - monotonic;
    if (Math.abs(jump) < LEAST_STEP_MS) return 0;
    const slept = Math.round(this.sources.sinceBoot() - monotonic - ahead.boot);
    ahead.boot += slept;
    if (slept < BOOT_TIME_ERROR_MS) return jump;
    return Math.abs(jump - slept) < BOOT_TIME_ERROR_MS ? 0 : jump - slept;
  }

  async #step(follower: (step: ClockStep) => Promise<void>): Promise<void> {
    await Promise.all(this.#holders);
    const began = this.#began!;
    const by = BigInt(this.#pendingMs) * MS;
    const reached = this.#last - this.#epoch - BigInt(Math.abs(this.#pendingMs) * REACH) * MS;
    const from = reached > began ? reached : began;
    if (from === began || from + by < began) this.#began = from + by;
    const step = { firstEpoch: this.firstEpoch, epoch: this.#epoch++, from, by };
    this.#steps.push(step);
    this.#pendingMs = 0;
    this.#read();
    await follower(step);
  }
}
