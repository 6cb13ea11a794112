import { systemClock } from "../time/clock.ts";
import { Pace } from "./pace.ts";

/**
 * Long-running work, written as a generator so that it can be paused. The broker pauses it
 * regularly to serve clients; a command-line tool does not.
 */
export type Steps<T> = Generator<void, T, void>;

export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

export async function inSlices<T>(steps: Steps<T>, pace = new Pace(systemClock)): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    const pause = pace.yieldIfDue();
    if (pause !== undefined) await pause;
  }
}
