import type { Fault } from "../plan.ts";

/** SIGHUP in the middle of a burst, after the features have changed their files. */
export const reload: Fault = {
  name: "reload",
  async strike(run) {
    await run.burst();
    const afterwards = run.hooks.reload.map((change) => change());
    const from = run.log.length;
    run.ledger.step("SIGHUP");
    run.broker.signal("SIGHUP");
    await run.until("the reload", () => run.log.slice(from).some((line) => /reloaded;/.test(line)));
    for (const hook of afterwards) hook();
  },
};
