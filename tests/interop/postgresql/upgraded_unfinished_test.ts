import { fixture } from "../../upgrade/columns.ts";
import { findUnfinished, RELEASES_WITH_UNFINISHED } from "../../upgrade/unfinished.ts";
import { PostgresServer } from "./support/server.ts";
import { restore } from "./support/stored.ts";

for (const { commit, folder } of RELEASES_WITH_UNFINISHED) {
  Deno.test(`F6 the replay, waiting deletions and notes of release ${commit} go on in PostgreSQL`, async () => {
    await using server = await PostgresServer.start();
    await restore(server, fixture(folder, "unfinished.sql"));
    // The broker waits for the killed broker's lease, so it is shortened.
    await server.sql("saguin", "UPDATE saguin_lease SET lease_ms = 1000");
    await findUnfinished({ kind: "killed", server }, folder);
  });
}
