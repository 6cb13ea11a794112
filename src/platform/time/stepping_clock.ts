/**
 * A wall clock that detects jumps of the system time, so that earlier timestamps can be corrected.
 *
 * The clock has a counter, called the epoch number, that increases at each jump. Timestamps are in
 * nanoseconds, but the clock has only millisecond precision. So the last six digits of a timestamp
 * are unused, and the clock writes the epoch number there. The number later shows which jumps
 * happened after the timestamp was created.
 *
 * Each process starts counting at a random number. A timestamp from an earlier process can
 * therefore be recognized: its number is almost certainly not one that this process has used.
 */

const MS = 1_000_000n;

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
 * Limits how far back stored timestamps are corrected after a jump of the system time. Each second
 * of the jump allows 1,000 seconds.
 *
 * A small jump usually just fixes recent clock drift, so older timestamps are still right. The
 * limit also avoids rewriting the whole database.
 */
const REACH = 1_000;

/**
 * Describes how to correct timestamps after one jump of the system time. The correction adds `by`
 * nanoseconds to each affected timestamp. A timestamp is affected if its time is `from` or later,
 * and this process created it before the jump. The epoch number was `firstEpoch` at startup, and
 * `epoch` just before this jump. So affected timestamps have a number in that range. A corrected
 * timestamp gets the number `epoch + 1`.
 */
export interface ClockStep {
  readonly firstEpoch: bigint;
  readonly epoch: bigint;
  readonly from: bigint;
  readonly by: bigint;
  /** Takes the place of `from` for the rows of tables, if some were dated before the start. */
  readonly rowsFrom?: bigint;
}

/** All of them return milliseconds. */
interface TimeSources {
  monotonic(): number;
  wall(): number;
  /** Unlike `monotonic`, it keeps counting while the machine is suspended. */
  sinceBoot(): number;
}

export function epochOf(stamp: bigint): bigint {
  return stamp % MS;
}

/** Corrects a timestamp for one step, unless it is corrected already or the step does not concern it. */
export function afterStep(stamp: bigint, step: ClockStep | undefined): bigint {
  if (step === undefined || stamp < step.from) return stamp;
  const own = epochOf(stamp);
  return own < step.firstEpoch || own > step.epoch
    ? stamp
    : stamp - own + step.by + step.epoch + 1n;
}

/**
 * The result is from 1 to 500,000, so the counter has room to grow within six digits. 0 means "no
 * epoch".
 */
export function randomEpoch(): bigint {
  return BigInt(1 + Math.floor(Math.random() * 500_000));
}

export class SteppingClock {
  readonly #steps: ClockStep[] = [];
  #follower: ((step: ClockStep) => Promise<void>) | undefined;
  /** Undefined while no correction of stored timestamps is running. */
  #stepping: Promise<void> | undefined;
  readonly #holders = new Set<Promise<unknown>>();
  /**
   * The size of a jump of the system time that was detected but not yet applied, in milliseconds.
   */
  #pendingMs = 0;
  /**
   * How far the wall clock and the uptime are ahead of the monotonic clock, in milliseconds. If
   * someone sets the system time, only `wall` changes. If the machine is suspended, both change.
   */
  #ahead: { wall: number; boot: number } | undefined;
  #lastMs = NaN;
  #last = 0n;
  #epoch: bigint;
  #began: bigint | undefined;
  #earliestRow: bigint | undefined;
  #steppedMs = 0;

  constructor(private readonly sources: TimeSources, readonly firstEpoch: bigint) {
    this.#epoch = firstEpoch;
  }

  /** A lower bound for the timestamps that this process creates. Undefined until `watch`. */
  get began(): bigint | undefined {
    return this.#began;
  }

  get lastStep(): ClockStep | undefined {
    return this.#steps.at(-1);
  }

  /** The sum of all steps since the start. */
  get steppedMs(): number {
    return this.#steppedMs;
  }

  /** Call it for a row that this clock has dated back by its age, so that a step moves it too. */
  backdated(stamp: bigint): void {
    if (stamp < (this.#earliestRow ?? Infinity)) this.#earliestRow = stamp;
  }

  readonly monotonic = (): number => this.sources.monotonic();

  /** The value is cached per millisecond, so a batch of publishes shares one BigInt. */
  readonly wall = (): bigint => {
    const wall = this.sources.wall();
    if (wall !== this.#lastMs) this.#read(wall);
    return this.#last;
  };

  /**
   * A jump can be handled only after `follow` has registered the callback that corrects stored
   * timestamps. Until then, the clock remembers the jump, and continues to return the time as if
   * the jump had not happened.
   */
  watch(): void {
    const { wall, monotonic } = this.#reading();
    this.#ahead = { wall: wall - monotonic, boot: this.sources.sinceBoot() - monotonic };
    this.#began = BigInt(wall - LEAST_STEP_MS) * MS;
  }

  /**
   * The clock calls the callback at the moment it switches to the new time, before any other code
   * runs. The clock waits for the callback's promise before it handles the next jump. That promise
   * must not reject.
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

  hasStamped(stamp: bigint): boolean {
    return epochOf(stamp) >= this.firstEpoch && epochOf(stamp) <= this.#epoch;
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

  #read(wall = this.sources.wall()): void {
    let monotonic = this.sources.monotonic();
    // Only a reading that disagrees with the last one needs the care that rules out a delay.
    const drift = wall - monotonic - (this.#ahead?.wall ?? Infinity);
    if (Math.abs(drift) >= LONGEST_READING_MS) ({ wall, monotonic } = this.#reading());
    this.#pendingMs += this.#jump(wall, monotonic);
    this.#lastMs = wall;
    this.#last = BigInt(wall - this.#pendingMs) * MS + this.#epoch;
    if (this.#pendingMs === 0 || this.#follower === undefined) return;
    this.#stepping ??= this.#step(this.#follower).finally(() => this.#stepping = undefined);
  }

  /** A suspend looks like a jump forward, but the clock was right, so its length is subtracted. */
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
    const earliest = this.#earliestRow;
    const hasEarlyRows = from === began && earliest !== undefined && earliest < from;
    if (earliest !== undefined && (hasEarlyRows || earliest >= from)) this.#earliestRow! += by;
    const step = {
      firstEpoch: this.firstEpoch,
      epoch: this.#epoch++,
      from,
      by,
      ...hasEarlyRows && { rowsFrom: earliest },
    };
    this.#steps.push(step);
    this.#steppedMs += this.#pendingMs;
    this.#pendingMs = 0;
    this.#read();
    await follower(step);
  }
}
