/** Sessions and groups that are away reach `limits.session_queue_bytes`, and lose what is counted. */
import type { Fault } from "../plan.ts";
import { underBound } from "./bound.ts";

const BOUND = ["broker.limits.session_queue_bytes", "64KiB"] as const;

export const sessionQueueBytes: Fault = {
  name: "session_queue_bytes",
  async strike(run) {
    const leaving = run.consumers.filter(({ random }) => random.chance(0.6));
    run.ledger.step(`${leaving.map(({ name }) => name).join(", ")} go away`);
    for (const consumer of leaving) consumer.behave("away");
    await underBound(
      run,
      BOUND,
      ["session_queue_full", "backlog_full"],
      () => run.traffic(150, 6_000),
    );
  },
};
