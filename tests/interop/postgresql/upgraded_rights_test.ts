import { BrokerProcess } from "../../support/broker_process.ts";
import { fixture } from "../../upgrade/columns.ts";
import { findRights, RELEASES_WITH_RIGHTS, rightsSite } from "../../upgrade/rights.ts";
import { PostgresServer } from "./support/server.ts";
import { restore } from "./support/stored.ts";

for (const { commit, folder } of RELEASES_WITH_RIGHTS) {
  Deno.test(`F6 the run-time users of release ${commit} keep their rights in PostgreSQL`, async () => {
    await using server = await PostgresServer.start();
    await restore(server, fixture(folder, "rights.sql"));
    await using broker = await BrokerProcess.start(rightsSite(server.url));
    await findRights(broker);
  });
}
