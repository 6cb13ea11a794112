import { systemClock } from "./clock.ts";
import { Pace } from "./pace.ts";

/**
 * Long work, written once for a command that may block and a broker that may not. It yields wherever
 * it can be interrupted, and yields a promise to wait for it.
 */
export type Steps<T> = Generator<Promise<unknown> | void, T, void>;

/** Runs work that waits for nothing to its end, in this turn. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    if (step.value !== undefined) throw new TypeError("work that waits cannot be run at once");
  }
}

/** Runs work a few milliseconds at a time; clients are served in between. */
export async function inSlices<T>(steps: Steps<T>): Promise<T> {
  const pace = new Pace(systemClock);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    const pause = step.value ?? pace.yieldIfDue();
    if (pause !== undefined) await pause;
  }
}

export function* waitFor<T>(promise: Promise<T>): Steps<T> {
  let value!: T;
  yield promise.then((resolved) => value = resolved);
  return value;
}
