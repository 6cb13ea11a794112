/**
 * Guesses whether the zeros of a counter of unknown kind are restarts or dropouts. One run of zeros
 * cannot tell: a boiler's first reading of the day may well be yesterday's total. So each run is
 * judged by what the counter has done after all its others.
 */
import { bisect } from "../../../platform/collections/bisect.ts";
import type { CounterGuess } from "./kinds.ts";
import {
  climbsLikeTotal,
  continues,
  CounterPace,
  type CounterReading,
  hasFallen,
  largestStep,
  MOST_JUMPED_STEPS,
  MOST_STEPS,
} from "./readings.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** This many runs that agree are a habit of the counter, and no accident. */
export const HABIT = 3;

/** More runs than this would hardly change a verdict. */
const PLENTY = 14;

/**
 * A counter that jumps from zero lands below its last value about every second time, and less often
 * while its use grows. One that does so less than once in this many times had an accident.
 */
const RAREST_FALL = 8;

/** A daily counter may stay at zero for some days, but its restarts are seldom further apart. */
const LONGEST_IDLE_MS = 7 * DAY_MS;

/** An old total does not grow by this factor in a night. */
const NOTABLE_GAIN = 1.01;

/** The zeros between two readings. */
interface ZeroRun {
  readonly before: CounterReading;
  readonly after: CounterReading;
  /** The counter is lower than any dropout would leave it, so this is a restart for certain. */
  readonly isProven: boolean;
  /** Seen alone, this looks like a dropout. */
  readonly resumes: boolean;
  /** The counter has not moved since the run before, which says nothing about its kind. */
  readonly isFlat: boolean;
  /** The last step before the zeros. */
  readonly step: number;
}

export interface ZerosVerdict {
  readonly isRestart: boolean;
  /** Undefined if the verdict was declared, or the evidence leaves no doubt. */
  readonly guess?: CounterGuess;
}

export class ZeroRuns {
  readonly #runs = new Map<CounterReading, ZeroRun>();
  /** The runs of more than one zero. */
  readonly #long: ZeroRun[];
  /** The first reading after each certain restart, with or without zeros. */
  readonly #restarts: CounterReading[];
  /** The highest first reading after a proven restart, or one behind wild values. */
  readonly #highestJump: number;
  /** The median of those readings, which a dropout just after a restart does not raise. */
  readonly #usualJump: number;
  /** The highest first reading after a certain restart, with or without zeros. */
  readonly #highestStart: number;
  /** It rises only from zero, as a counter of single draws does at any hour. */
  readonly #onlyJumps: boolean;
  readonly #climbsLikeTotal: boolean;
  /** Its restarts come day after day at the same time. */
  readonly #isDaily: boolean;
  /** Its zeros come day after day at the same time, whatever they mean. */
  readonly #hasNights: boolean;
  /** Its restarts are too many to be accidents, such as a new meter. */
  readonly #oftenFalls: boolean;
  /** Nearly all its zeros look like dropouts, so the rest are dropouts too. */
  readonly #isTotal: boolean;
  /** The zeros come each day, and no total would be where the counter is after them. */
  readonly #isUnlikelyTotal: boolean;

  constructor(private readonly readings: readonly CounterReading[]) {
    for (const run of runsIn(readings)) this.#runs.set(run.after, run);
    const all = [...this.#runs.values()];
    const proven = all.filter(({ isProven }) => isProven);
    this.#long = all.filter(({ after }) => after.zeros > 1);
    const jumps = [
      ...proven.map(({ after }) => after),
      ...readings.filter(({ isAfterHiddenRestart }) => isAfterHiddenRestart),
    ];
    this.#highestJump = highest(jumps);
    this.#usualJump = Float64Array.from(jumps, ({ value }) => value).sort()[jumps.length >> 1] ?? 0;
    this.#restarts = readings.filter((reading, i) =>
      this.#runs.get(reading)?.isProven ??
        (i > 0 && hasFallen(readings[i - 1].value, reading.value))
    );
    this.#onlyJumps = largestStep(readings) === 0;
    this.#climbsLikeTotal = climbsLikeTotal(readings);
    this.#isDaily = recurDaily(this.#restarts);
    // A steep fall that is no habit may be a total's return from wild values that were not found.
    const restarts = new Set(this.#restarts);
    this.#highestStart = highest(readings.filter((reading, i) =>
      restarts.has(reading) &&
      (this.#isDaily || readings[i - 1].value <= MOST_STEPS * reading.value)
    ));
    this.#hasNights = recurDaily(this.#long.map(({ after }) => after));
    const open = this.#long.filter(({ isProven, isFlat }) => !isProven && !isFlat);
    const resumed = open.filter(({ resumes }) => resumes);
    const rivals = resumed.filter((run) => this.#isAtUsualTime(run));
    this.#oftenFalls = RAREST_FALL * jumps.length >= rivals.length;
    this.#isTotal = !this.#isDaily &&
      resumed.length >= HABIT * Math.max(1, open.length - resumed.length);
    this.#isUnlikelyTotal = !this.#isDaily &&
      (this.#hasNights && repeatsOneStep(readings, this.#long) || gainsTooMuch(readings, open));
  }

  get neverMoves(): boolean {
    return this.readings.every(({ value }) => value === this.readings[0].value);
  }

  /** True if readings from further away would hardly change a verdict. */
  get isSettled(): boolean {
    const telling = [...this.#runs.values()].filter(({ isFlat }) => !isFlat);
    if (this.#isDaily || telling.length >= PLENTY) return true;
    const step = largestStep(this.readings);
    if (!telling.every((run) => goesOnExactly(run, step))) return false;
    return telling.length >= HABIT || lastsOverADay(this.readings);
  }

  /** Judges the zeros before a reading. */
  verdictOn(reading: CounterReading): ZerosVerdict {
    const run = this.#runs.get(reading);
    if (!(run ? this.#isRestart(run) : !this.#beganInDropout())) {
      return { isRestart: false, guess: "dropout" };
    }
    const isSure = run === undefined
      ? !this.#mayHaveBegunInDropout()
      : hasFallen(run.before.value, reading.value) ||
        (this.#isDaily ? this.#isAtUsualTime(run) : this.#isOneOfItsNights(run));
    return isSure ? { isRestart: true } : { isRestart: true, guess: "restart" };
  }

  /**
   * Judges the fall from wild values to the reading after them. It is a restart like any other fall,
   * unless there was no time for a night, or the counter behaves like a total.
   */
  isRestartBehindWildValues(before: CounterReading, after: CounterReading): boolean {
    const gap = after.at - before.at;
    const mayHideNight = this.#isDaily
      ? gap > HOUR_MS && this.#hasUsualTime(before.at, after.at, after)
      : gap >= DAY_MS / 2;
    if (!mayHideNight) return false;
    if (after.value < before.value || 2 * this.#highestStart >= after.value) return true;
    const isSpikeInRise = after.place === before.place + 2 && before.zeros === 0;
    return !isSpikeInRise && !this.#climbsLikeTotal;
  }

  #isRestart(run: ZeroRun): boolean {
    const { value, zeros } = run.after;
    if (hasFallen(run.before.value, value)) return true;
    // A misread value next to the zeros may hide that they lasted longer, or the first step after them.
    const hasOutlier = run.after.place > run.before.place + 1;
    if (hasOutlier && this.#isDaily && this.#isAtUsualTime(run)) return true;
    if (run.after.isAfterHiddenRestart) return true;
    if (zeros === 1 && !hasOutlier) return this.#isShortNight(run);
    if (this.#isUnlikelyTotal) return true;
    if (!this.#isAtUsualTime(run)) {
      // A counter that falls from one draw to the next may never prove a jump from zero.
      const mayJump = run.after.at - run.before.at >= DAY_MS / 2
        ? this.#mayJumpTo(value) || this.#highestJump === 0
        : 2 * this.#usualJump >= value;
      return !run.resumes && (mayJump || this.#onlyJumps);
    }
    if (!run.resumes) return this.#mayJumpTo(value) || !this.#isTotal;
    return this.#mayJumpTo(value) && this.#oftenFalls;
  }

  /** A counter that has jumped from zero to half a value may jump to all of it. */
  #mayJumpTo(value: number): boolean {
    return 2 * this.#highestJump >= value;
  }

  /** A daily counter restarts once a day, at the same time. Its other zeros are dropouts. */
  #isAtUsualTime(run: ZeroRun, from = run.before.at, to = run.after.at): boolean {
    return !this.#isDaily || run.isProven || this.#hasUsualTime(from, to, run.after);
  }

  #hasUsualTime(from: number, to: number, near: CounterReading): boolean {
    const { since } = nearest(this.#restarts, near.since);
    return hasTimeOfDay(Math.max(from, since + DAY_MS / 2), to, since) ||
      hasTimeOfDay(from, Math.min(to, since - DAY_MS / 2), since);
  }

  /** Returns true if zeros come daily, and those at this time of day were restarts more than once. */
  #isOneOfItsNights({ before, after }: ZeroRun): boolean {
    return this.#hasNights && this.#restarts.length > 1 && this.#oftenFalls &&
      this.#mayJumpTo(after.value) &&
      hasTimeOfDay(before.at, after.at, nearest(this.#restarts, after.since).since);
  }

  /** One zero is a failed read, unless the counter is read so seldom that it is a whole night. */
  #isShortNight(run: ZeroRun): boolean {
    const { before, after } = run;
    return this.#isDaily && mayBeNight(before, after) && this.#mayJumpTo(after.value) &&
      nearest(this.#restarts, after.since).zeros <= 1 &&
      this.#isAtUsualTime(run, after.since, after.since);
  }

  /** A first value that dwarfs all steps may be a whole total, unless the counter ever restarts. */
  #mayHaveBegunInDropout(): boolean {
    const [{ value }] = this.readings;
    const step = largestStep(this.readings);
    return step > 0 && value >= MOST_STEPS * step && this.#restarts.length === 0;
  }

  /** Zeros at the start are a dropout if the next ones are, and the first reading was most of the total. */
  #beganInDropout(): boolean {
    const [{ value }] = this.readings;
    const next = this.#long.at(0);
    return next !== undefined && !this.#isRestart(next) &&
      continues(value, next.before.value) &&
      (next.before.value === value || value >= MOST_JUMPED_STEPS * next.step);
  }
}

/** Returns true if the zeros before `after` may be more than a failed read. */
export function mayBeNight(before: CounterReading, after: CounterReading): boolean {
  return after.zeros > 1 || after.zeros === 1 && after.at - before.at > HOUR_MS;
}

function highest(readings: readonly CounterReading[]): number {
  return readings.reduce((most, { value }) => Math.max(most, value), 0);
}

function* runsIn(readings: readonly CounterReading[]): Generator<ZeroRun> {
  const pace = new CounterPace(readings);
  /** The first value after the last run. */
  let first: number | undefined;
  for (const [index, after] of readings.entries()) {
    if (after.zeros > 0 && index > 0) {
      const before = readings[index - 1];
      // A power cut loses the last minutes of a total, but not all since the last zeros.
      const lostAll = first !== undefined && after.value < before.value && after.value <= first;
      yield {
        before,
        after,
        isProven: hasFallen(before.value, after.value) || lostAll,
        resumes: pace.resumesAt(index),
        isFlat: after.value === before.value && after.value === (first ?? readings[0].value),
        step: pace.lastStep,
      };
    }
    if (after.zeros > 0) first = after.value;
    pace.follow(index);
  }
}

/** A timer that does the same each day is more likely than a total that never moves. */
function repeatsOneStep(readings: readonly CounterReading[], runs: readonly ZeroRun[]): boolean {
  if (!runs.every(({ isFlat }) => isFlat)) return false;
  const step = largestStep(readings);
  return step === 0 || 2 * step >= runs[0].after.value;
}

/**
 * Returns true if night after night the counter gains over twice what its largest steps add up to.
 * A meter may well count most at night, but that is a small share of its total.
 */
function gainsTooMuch(readings: readonly CounterReading[], runs: readonly ZeroRun[]): boolean {
  const step = largestStep(readings);
  const gaining = runs.filter(({ before, after }) =>
    !after.isExtreme && after.value - before.value > 2 * step * (after.zeros + 1)
  );
  return step > 0 && gaining.length > runs.length / 2 &&
    gaining.some(({ before, after }) => after.value > NOTABLE_GAIN * before.value) &&
    recurDaily(gaining.map(({ after }) => after));
}

function goesOnExactly({ before, after, resumes }: ZeroRun, step: number): boolean {
  const use = after.value - before.value;
  return resumes && use >= 0 && use <= 2 * step;
}

/** Returns true if the counter has risen for more than a day without a zero, as no daily one does. */
function lastsOverADay(readings: readonly CounterReading[]): boolean {
  let start = readings[0];
  return readings.some((reading) => {
    if (reading.zeros > 0 || reading.value < start.value) start = reading;
    return reading.at - start.at > DAY_MS + HOUR_MS && reading.value > start.value;
  });
}

/** Returns true if the falls before these readings mostly come at the same time of day. */
function recurDaily(readings: readonly CounterReading[]): boolean {
  const regular = readings.slice(1).filter(({ since }, i) => {
    const earlier = readings[i].since;
    return since - earlier > DAY_MS / 2 && since - earlier <= LONGEST_IDLE_MS &&
      hasTimeOfDay(since, since, earlier);
  });
  return regular.length >= Math.max(HABIT - 1, readings.length / 2);
}

/** Returns true if a span has the time of day of `time`, give or take a change of the clocks. */
export function hasTimeOfDay(from: number, to: number, time: number): boolean {
  const wait = ((time - from + HOUR_MS) % DAY_MS + DAY_MS) % DAY_MS;
  return from <= to && wait <= to - from + 2 * HOUR_MS;
}

/** @param restarts at least one, in the order of their times */
function nearest(restarts: readonly CounterReading[], time: number): CounterReading {
  const low = bisect(1, restarts.length - 1, (i) => restarts[i].since < time) - 1;
  const high = Math.min(low + 1, restarts.length - 1);
  return restarts[time - restarts[low].since <= restarts[high].since - time ? low : high];
}
