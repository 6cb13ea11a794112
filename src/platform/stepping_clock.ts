/**
 * A wall clock that handles jumps of the system time (steps) while the broker runs.
 *
 * Each timestamp contains an epoch number, which increases with every jump. The number shows
 * whether the timestamp was taken before a jump, after it, or by an earlier process. It also
 * prevents a timestamp from being corrected twice.
 *
 * Timestamps are in nanoseconds, but the clock has only millisecond precision. The six lowest
 * digits are therefore free, and they hold the epoch number.
 */

const MS = 1_000_000n;

/**
 * The smallest jump of the system time for which timestamps are corrected. Smaller jumps are
 * ignored.
 */
const LEAST_STEP_MS = 1_000;

/**
 * The possible error between two readings of the uptime, which has a precision of whole seconds.
 */
const BOOT_TIME_ERROR_MS = 2_000;

/**
 * If reading the wall clock and the monotonic clock takes longer than this, both are read again.
 * The delay could be mistaken for a jump of the system time.
 */
const LONGEST_READING_MS = 100;

/**
 * Limits which timestamps are corrected after a jump of the system time. The maximum age is this
 * factor times the size of the jump. A jump of 2 seconds therefore corrects only the last 2,000
 * seconds.
 *
 * A small jump usually just fixes drift, so older timestamps were right. Correcting them would also
 * rewrite the whole database.
 */
const REACH = 1_000;

/**
 * One jump of the system time, and the timestamps that must be corrected for it.
 *
 * Each timestamp contains an epoch number, which increases with every jump. A timestamp is
 * corrected if both conditions hold:
 *
 * - Its epoch number is between `firstEpoch` and `epoch`.
 * - Its time is `from` or later.
 *
 * The correction adds `by` nanoseconds and sets the number to `epoch + 1`.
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
 * Returns a random start value for the epoch number, which counts jumps of the system time. Every
 * timestamp carries this number in its lowest six digits.
 *
 * The result is from 1 to 500,000. Higher numbers stay free for later jumps, and 0 means "no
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
   * The size of a detected jump of the system time that is not applied yet, in milliseconds. The
   * jump is applied when the correction of stored timestamps starts.
   */
  #pendingMs = 0;
  /**
   * How far the wall time and the uptime are ahead of the monotonic clock, in milliseconds. A
   * change in these differences reveals a jump of the system time or a suspend.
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
   * Starts detecting jumps of the system time. A jump is not applied until a callback has been
   * registered with `follow`.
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
