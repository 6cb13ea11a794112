import { BrokerProcess } from "../support/broker_process.ts";
import { findRights, placeWithRights, RELEASES_WITH_RIGHTS, rightsSite } from "./rights.ts";

for (const { commit, folder } of RELEASES_WITH_RIGHTS) {
  Deno.test(`F6 the run-time users of release ${commit} keep their rights`, async () => {
    await using broker = await BrokerProcess.start(rightsSite(), placeWithRights(folder));
    await findRights(broker);
  });
}
