/**
 * Lets the QoS 0 rows of the ingest table and retained QoS 0 messages wait. Everybody is owed what
 * they were owed before, and the rows keep their order.
 */
import type { Feature } from "../plan.ts";

export const waitingRows: Feature = {
  name: "waiting rows",
  configure(run) {
    run.set("broker.retained.qos0_commit_interval", "2s");
    const routes = run.get("ingest.routes") as { table: string }[];
    run.set(
      "ingest.routes",
      routes.map((route) =>
        route.table === "readings" ? { ...route, qos0_commit_interval: "2s" } : route
      ),
    );
  },
  start: () => Promise.resolve(),
};
