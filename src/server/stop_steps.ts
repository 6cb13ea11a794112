/**
 * Limits how long a stop waits, so that the snapshots are written within the 120 seconds that the
 * service and the container allow. A step that is given up goes on in the background.
 */
import type { StopStep } from "../broker/broker.ts";
import { endsWithin } from "../platform/async/waiting.ts";
import { errorText, type Log } from "../platform/log/log.ts";

const STEP_MS = 20_000;

/** Once the stop has taken this long, each further step is given only `LATE_STEP_MS`. */
const ALL_STEPS_MS = 35_000;
const LATE_STEP_MS = 2_000;

export class StopSteps {
  /** False once a step has failed or was given up. */
  complete = true;
  readonly #lateAt = performance.now() + ALL_STEPS_MS;

  constructor(private readonly log: Log) {}

  readonly run: StopStep = async (step, work, ms = this.#timeoutMs()) => {
    const error = await endsWithin(Promise.try(work), ms)
      .then((ended) => ended ? undefined : `no end within ${Math.round(ms / 1_000)} s`, errorText);
    if (error === undefined) return;
    this.complete = false;
    this.log.error("the stop goes on without one of its steps", { step, error });
  };

  #timeoutMs(): number {
    return Math.max(LATE_STEP_MS, Math.min(STEP_MS, this.#lateAt - performance.now()));
  }
}
