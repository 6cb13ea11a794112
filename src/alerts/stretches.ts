/**
 * Judges a device's older readings over minutes, where their pace from one to the next shows no
 * fallen clock: a logger may send uneven or drawn-out batches, and a clock may begin anew at each
 * wake. An upload gains on the present, or it would never end. Readings that do not are all that
 * the device has to say, and must be watched.
 */

/** A round begins with the first reading that comes this long after the round before began. */
const ROUND_MS = 30_000;
const ROUNDS_OF_A_STRETCH = 4;

/** An outage makes one stretch of an upload look slow, so it takes two in a row. */
const SLOW_STRETCHES = 2;

/** It runs from the end of one round to the end of another, because a batch is freshest there. */
export interface LateStretch {
  /** The latest time of the round before the stretch, and that of its own last round. */
  readonly from: number;
  readonly to: number;
  readonly earliest: number;
  readonly latest: number;
  /** The number of rounds that have begun. */
  readonly rounds: number;
  /** How long it had lasted when its last round began, and at its last reading. */
  readonly roundMs: number;
  readonly lastedMs: number;
  /** The number of slow stretches just before this one. */
  readonly slowBefore: number;
}

/** The first round only gives the next stretch its beginning, and counts as no slow stretch. */
export function firstRound(time: number): LateStretch {
  return { ...stretchFrom(time, -1), rounds: ROUNDS_OF_A_STRETCH };
}

function stretchFrom(time: number, slowBefore: number): LateStretch {
  const times = { from: time, to: time, earliest: time, latest: time };
  return { ...times, rounds: 0, roundMs: 0, lastedMs: 0, slowBefore };
}

/**
 * Adds a reading that came `afterMs` after the one before.
 * @param isSlow judges a stretch that has ended before this reading
 */
export function stretched(
  before: LateStretch,
  time: number,
  afterMs: number,
  isSlow: (stretch: LateStretch) => boolean,
): LateStretch {
  const beginsRound = before.lastedMs + afterMs - before.roundMs >= ROUND_MS;
  const open = beginsRound && before.rounds === ROUNDS_OF_A_STRETCH
    ? stretchFrom(before.to, isSlow(before) ? before.slowBefore + 1 : 0)
    : before;
  const lastedMs = open.lastedMs + afterMs;
  const earliest = Math.min(open.earliest, time);
  const latest = Math.max(open.latest, time);
  const round = beginsRound
    ? { to: time, rounds: open.rounds + 1, roundMs: lastedMs }
    : { to: Math.max(open.to, time) };
  return { ...open, ...round, earliest, latest, lastedMs };
}

export function staysBehind({ slowBefore }: LateStretch): boolean {
  return slowBefore >= SLOW_STRETCHES;
}
