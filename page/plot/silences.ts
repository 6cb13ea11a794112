// Finds the times in which the state of a device is unknown, because it was silent.
import { SHORTEST_SILENCE_MS, soundsLikeRest } from "../../src/operations/topics/measurements.ts";
import type { StateRun } from "../../src/operations/topics/state_runs.ts";
import { state } from "../state.ts";
import type { TimeSpan } from "./picture.ts";
import { type PlotRange, timesOf } from "./plot.ts";

/** This stands for the state of a silent device, and differs from a device's own "unknown". */
export const UNKNOWN = "unknown (silent)";

/** Returns how long the pause after each run has lasted. A reading from the future ends none. */
function pausesAfter(runs: readonly StateRun[], range: PlotRange): number[] {
  const end = Math.min(timesOf(range)[1], state.me.now_ms);
  return runs.map(({ lastAt }, i) => Math.min(runs[i + 1]?.from ?? end, end) - lastAt);
}

/** A silence that lasts to the end of the range has no end. */
export function silencesIn(runs: readonly StateRun[], range: PlotRange): TimeSpan[] {
  return pausesAfter(runs, range).flatMap((ms, i) => {
    const { lastAt, silentAfterMs } = runs[i];
    const to = runs[i + 1]?.from ?? Infinity;
    return silentAfterMs && ms > silentAfterMs ? { from: lastAt, to } : [];
  });
}

/** Returns true if the range has too few readings to tell whether one of its pauses is a silence. */
export function hasUnclearPause(runs: readonly StateRun[], range: PlotRange): boolean {
  return pausesAfter(runs, range)
    .some((ms, i) => runs[i].silentAfterMs === null && ms > SHORTEST_SILENCE_MS);
}

/**
 * Judges the runs that are unclear by what else is known of their device.
 * @param known the pause after which each state is unknown, or 0 for a state that holds
 */
export function judgedBy(
  runs: readonly StateRun[],
  known: ReadonlyMap<string, number>,
): StateRun[] {
  const limits = [...known.values()];
  const ofOtherStates = limits.length > 0 && limits.every(Boolean) ? Math.max(...limits) : null;
  return runs.map((run) => ({
    ...run,
    silentAfterMs: run.silentAfterMs ?? known.get(run.state) ??
      (soundsLikeRest(run.state) ? null : ofOtherStates),
  }));
}

/** Appends the runs from the time `edge` on. `newest` begins with the last reading before it. */
export function continued(
  runs: readonly StateRun[],
  newest: readonly StateRun[],
  edge: number,
): StateRun[] {
  const earlier = runs.filter(({ from }) => from < edge);
  const known = new Map(
    runs.flatMap(({ state, silentAfterMs: ms }) => ms === null ? [] : [[state, ms] as const]),
  );
  const [first, ...rest] = judgedBy(newest, known);
  const last = earlier.at(-1);
  if (first === undefined) return earlier;
  if (!last || first.from >= edge || first.state !== last.state) {
    return [...earlier, first, ...rest];
  }
  const silentAfterMs = last.silentAfterMs || first.silentAfterMs;
  return [...earlier.slice(0, -1), { ...last, lastAt: first.lastAt, silentAfterMs }, ...rest];
}
