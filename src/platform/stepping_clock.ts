/**
 * A wall clock that detects jumps of the system time, so that earlier timestamps can be corrected.
 *
 * The clock counts the jumps in an epoch number, and writes that number into each timestamp. A
 * timestamp's epoch shows which jumps happened after it was taken. It also shows whether an earlier
 * process took it.
 *
 * The epoch is in the timestamp's six lowest digits. They are free, because timestamps are in
 * nanoseconds but the clock has only millisecond precision.
 */

const MS = 1_000_000n;

/**
 * The smallest jump of the system time for which timestamps are corrected. Smaller jumps are
 * ignored.
 */
const LEAST_STEP_MS = 1_000;

/**
 * The possible error in the measured duration of a system suspend, in milliseconds. The duration is
 * computed from two readings of the uptime, which has only whole seconds.
 */
const BOOT_TIME_ERROR_MS = 2_000;

/**
 * If reading the wall clock and the monotonic clock takes longer than this, both are read again.
 * The delay could be mistaken for a jump of the system time.
 */
const LONGEST_READING_MS = 100;

/**
 * Limits how far back stored timestamps are corrected after a jump of the system time. The limit is
 * the size of the jump times this factor. After a jump of 2 seconds, only timestamps from the last
 * 2,000 seconds are corrected.
 *
 * A small jump usually just fixes recent clock drift, so older timestamps are still right. The
 * limit also avoids rewriting the whole database.
 */
const REACH = 1_000;

/**
 * Describes how to correct timestamps after one jump of the system time.
 *
 * The clock counts its jumps with an epoch number, and each timestamp records the epoch in which it
 * was taken. A timestamp needs this correction if both conditions are true:
 *
 * - Its epoch is between `firstEpoch` (the start of this process) and `epoch` (just before the
 *   jump).
 * - Its time is `from` or later.
 *
 * The correction adds `by` nanoseconds to the timestamp and sets its epoch to `epoch + 1`.
 */
export interface ClockStep {
  readonly firstEpoch: bigint;
  readonly epoch: bigint;
  readonly from: bigint;
  readonly by: bigint;
}

/** The system's time sources. All of them return milliseconds. */
export interface TimeSources {
  monotonic(): number;
  wall(): number;
  /** Returns the uptime. Unlike `monotonic`, it keeps counting while the machine is suspended. */
  sinceBoot(): number;
}

export function epochOf(stamp: bigint): bigint {
  return stamp % MS;
}

/**
 * Returns the clock's first epoch number. The epoch is stored in every timestamp, and increases
 * when the system time jumps. It starts at a random number, so that this process can tell its own
 * timestamps from those of earlier processes.
 *
 * The result is from 1 to 500,000, which leaves room for increments within six digits. 0 means "no
 * epoch".
 */
export function randomEpoch(): bigint {
  return BigInt(1 + Math.floor(Math.random() * 500_000));
}

export class SteppingClock {
  readonly #steps: ClockStep[] = [];
  #follower: ((step: ClockStep) => Promise<void>) | undefined;
  /**
   * Resolves when the stored timestamps have been corrected for a jump of the system time.
   * Undefined while no correction is running.
   */
  #stepping: Promise<void> | undefined;
  readonly #holders = new Set<Promise<unknown>>();
  /**
   * The size of a jump of the system time that was detected but not yet applied, in milliseconds.
   * This clock applies the jump when the broker starts to correct its stored timestamps.
   */
  #pendingMs = 0;
  /**
   * Two clock differences in milliseconds: the wall time minus the monotonic time, and the uptime
   * minus the monotonic time. They change when the system time jumps or the machine is suspended.
   */
  #ahead: { wall: number; boot: number } | undefined;
  #lastMs = NaN;
  #last = 0n;
  #epoch: bigint;
  #began: bigint | undefined;

  constructor(private readonly sources: TimeSources, private readonly firstEpoch: bigint) {
    this.#epoch = firstEpoch;
  }

  /**
   * A lower bound for all timestamps that this process has taken. Undefined until the clock starts
   * to watch for jumps of the system time.
   */
  get began(): bigint | undefined {
    return this.#began;
  }

  readonly monotonic = (): number => this.sources.monotonic();

  /**
   * Returns the current time in nanoseconds. The value is cached per millisecond, so a batch of
   * publishes shares one BigInt.
   */
  readonly wall = (): bigint => {
    if (this.sources.wall() !== this.#lastMs) this.#read();
    return this.#last;
  };

  /**
   * Starts detecting jumps of the system time. The clock ignores a detected jump until `follow` has
   * registered the callback that corrects stored timestamps.
   */
  watch(): void {
    const { wall, monotonic } = this.#reading();
    this.#ahead = { wall: wall - monotonic, boot: this.sources.sinceBoot() - monotonic };
    this.#began = BigInt(wall - LEAST_STEP_MS) * MS;
  }

  /**
   * Registers the callback that corrects stored timestamps after a jump of the system time. The
   * callback is called synchronously when a jump is applied, for one jump at a time, and must not
   * reject.
   */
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

  /**
   * Returns by how many milliseconds the system time was changed since the last reading. Time spent
   * in suspend has really passed and does not count.
   */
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
