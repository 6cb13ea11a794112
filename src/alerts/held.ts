/**
 * Keeps what a device's older readings say while it is unknown whether its clock has fallen back.
 * If it has, they are judged after all, so that the wait delays an alert and does not lose it.
 */
import type { ArrivedReading } from "./pace.ts";

/** A device that crosses its limit more often during one wait keeps the latest crossings. */
const MOST_RUNS = 16;

/** Successive readings that all meet the rule's condition, or all do not. */
export interface HeldRun {
  readonly first: ArrivedReading;
  readonly last: ArrivedReading;
}

export function withHeld(runs: readonly HeldRun[], reading: ArrivedReading): readonly HeldRun[] {
  const open = runs.at(-1);
  return open !== undefined && open.last.holds === reading.holds
    ? runs.with(-1, { first: open.first, last: reading })
    : [...runs.slice(1 - MOST_RUNS), { first: reading, last: reading }];
}

/** Returns the readings at which the runs begin and end, in the order of their arrival. */
export function heldReadings(runs: readonly HeldRun[]): ArrivedReading[] {
  return runs.flatMap(({ first, last }) => first === last ? [first] : [first, last]);
}
