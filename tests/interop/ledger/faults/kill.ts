import type { Fault } from "../plan.ts";

/** SIGKILL in the middle of a burst. */
export const kill: Fault = {
  name: "kill",
  async strike(run) {
    await run.burst();
    await run.kill();
    await run.start();
  },
};
