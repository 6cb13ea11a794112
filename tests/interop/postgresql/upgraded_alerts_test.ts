import { findAlerts, RELEASES_WITH_ALERTS } from "../../upgrade/alerts.ts";
import { fixture } from "../../upgrade/columns.ts";
import { PostgresServer } from "./support/server.ts";
import { restore } from "./support/stored.ts";

for (const { commit, folder } of RELEASES_WITH_ALERTS) {
  Deno.test(`F6 the alerts, changed rollup and import of release ${commit} go on in PostgreSQL`, async () => {
    await using server = await PostgresServer.start();
    await restore(server, fixture(folder, "alerts.sql"));
    // The broker waits for the killed broker's lease, so it is shortened.
    await server.sql("saguin", "UPDATE saguin_lease SET lease_ms = 1000");
    await findAlerts("killed", { server });
  });
}
