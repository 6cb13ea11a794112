import type { Fault } from "../plan.ts";

/** An orderly stop in the middle of a burst. */
export const stop: Fault = {
  name: "stop",
  async strike(run) {
    await run.burst();
    await run.stop();
    await run.start();
  },
};
