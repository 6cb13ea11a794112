/**
 * Lets the QoS 0 rows of the ingest table wait. The table is owed what it was owed before, and its
 * rows keep their order.
 */
import type { Feature } from "../plan.ts";

export const waitingRows: Feature = {
  name: "waiting rows",
  configure(run) {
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
