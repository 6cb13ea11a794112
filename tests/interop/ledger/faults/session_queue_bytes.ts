/** Sessions and groups that do not read reach `limits.session_queue_bytes`, and lose what is counted. */
import type { Fault } from "../plan.ts";
import { underBound } from "./bound.ts";

export const sessionQueueBytes: Fault = {
  name: "session_queue_bytes",
  strike: (run) =>
    underBound(
      run,
      ["broker.limits.session_queue_bytes", "64KiB"],
      ["session_queue_full", "backlog_full"],
      () => run.traffic(150, 6_000),
    ),
};
