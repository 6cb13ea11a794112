/**
 * Two simple rules for a counter of unknown kind, which see only a reading's neighbours. One leans to
 * restarts and the other to dropouts, so what both count is seldom wrong.
 *
 * They are the rules of `increase` in 0.3.0 and 0.4.0. Do not improve them: they keep the answers
 * that users already had from changing on thin evidence.
 */
import {
  continues,
  type CounterReading,
  hasFallen,
  JUMP_SHARE,
  MOST_JUMPED_STEPS,
  MOST_STEPS,
  useBetween,
} from "./readings.ts";

/** Neither rule can tell a longer run of zeros from one of this length. */
const LONGEST_RUN = 3;

export interface SimpleUses {
  readonly byFalls: number;
  readonly bySteps: number;
}

/** Returns what the rules count for each reading. They know nothing of a rollup's extremes. */
export function simpleUses(readings: readonly CounterReading[]): (SimpleUses | undefined)[] {
  const values: number[] = [];
  const indexes = readings.map(({ value, zeros, isExtreme }) => {
    for (let i = Math.min(zeros, LONGEST_RUN); i > 0; i--) values.push(0);
    return isExtreme ? undefined : values.push(value) - 1;
  });
  if (readings.at(-1)?.isBeforeZeros) values.push(0);
  const byFalls = usesByFalls(values);
  const bySteps = usesBySteps(values);
  return indexes.map((index, i) =>
    index === undefined || readings[i - 1]?.isExtreme
      ? undefined
      : { byFalls: byFalls[index], bySteps: bySteps[index] }
  );
}

/** Every fall is a restart, unless the next reading is back. */
function usesByFalls(values: readonly number[]): number[] {
  let [base] = values;
  return values.map((value, i) => {
    if (hasFallen(base, value) && !hasFallen(base, values[i + 1] ?? value)) return 0;
    const use = useBetween(base, value);
    base = value;
    return use;
  });
}

/** A value, with the number of zeros between a positive one and it. */
interface CounterSample {
  readonly index: number;
  readonly value: number;
  readonly zeros: number;
}

function samplesOf(values: readonly number[]): CounterSample[] {
  const samples: CounterSample[] = [];
  values.forEach((value, index) => {
    const last = samples.at(-1) ?? { index: -1, value: 0 };
    if (value === 0 && last.value > 0) return;
    samples.push({ index, value, zeros: index - last.index - 1 });
  });
  return samples;
}

/** Zeros and spikes are skipped if the counter goes on where it was, as measured by its last steps. */
function usesBySteps(values: readonly number[]): number[] {
  const uses = values.map(() => 0);
  const samples = samplesOf(values);
  let [base] = values;
  /** The last uses above zero, newest first, apart from those during dropouts. */
  let steps = [0, 0, 0, 0, 0];
  let recentUses = [0, 0];
  /** The first rise from zero, until the next zeros show whether it was the end of a dropout. */
  let opening: CounterSample | undefined;

  const resumes = (value: number, next = value, later = next) => {
    const step = Math.max(steps[0], Math.min(next, later) - value);
    const mayJump = Math.max(...steps) > JUMP_SHARE * value && value !== base;
    return continues(base, value) && value >= (mayJump ? MOST_JUMPED_STEPS : MOST_STEPS) * step;
  };
  const isSpike = ({ value, zeros }: CounterSample, next?: CounterSample, later = next) => {
    if (!next || !later || base <= 0 || next.value < base) return false;
    const step = Math.max(...recentUses, next.value - base, later.value - next.value);
    if (Math.abs(value - base) <= MOST_STEPS * step || zeros > 0 && value < base) return false;
    if (zeros + next.zeros > 0) return resumes(next.value, next.value, later.value);
    return !hasFallen(value, next.value) || steps[0] < base && value - base > MOST_STEPS * steps[0];
  };

  samples.forEach((sample, i) => {
    const { index, value, zeros } = sample;
    const next = samples.at(i + 1);
    const later = samples.at(i + 2);
    if (isSpike(sample, next, later)) return;
    const isDropout = zeros === 1
      ? !hasFallen(base, value)
      : zeros > 1 && resumes(value, next?.value, later?.value);
    if (zeros > 1 && opening !== undefined) {
      const wasTotal = isDropout && continues(opening.value, base) &&
        opening.value >= MOST_JUMPED_STEPS * steps[0];
      if (wasTotal) uses[opening.index] = 0;
      opening = undefined;
    }
    if (zeros > 0 && !isDropout) base = 0;
    const isBack = next !== undefined && !hasFallen(base, next.zeros > 0 ? 0 : next.value);
    if (hasFallen(base, value) && isBack) return;
    const use = useBetween(base, value);
    if (use > 0 && base === 0 && zeros === 0 && steps[0] === 0) opening = sample;
    if (use > 0 && !isDropout) steps = [use, ...steps.slice(0, -1)];
    recentUses = [recentUses[1], use];
    uses[index] = use;
    base = value;
  });
  return uses;
}
