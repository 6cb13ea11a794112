import { systemClock } from "./clock.ts";
import { Pace } from "./pace.ts";

/**
 * Long-running work, written as a generator so that it can be paused. The broker pauses it
 * regularly to serve clients; a command-line tool does not.
 *
 * The generator yields undefined to allow a pause.
 */
export type Steps<T> = Generator<void, T, void>;

/** Runs the work synchronously to its end. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Runs the work a few milliseconds at a time, so that clients are served in between. */
export async function inSlices<T>(steps: Steps<T>): Promise<T> {
  const pace = new Pace(systemClock);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    const pause = pace.yieldIfDue();
    if (pause !== undefined) await pause;
  }
}
