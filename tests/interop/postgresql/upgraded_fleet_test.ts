import assert from "node:assert/strict";
import { runToEnd } from "../../support/broker_process.ts";
import { fixture } from "../../upgrade/columns.ts";
import { findFleet, RELEASES_WITH_FLEET } from "../../upgrade/fleet.ts";
import { PostgresServer } from "./support/server.ts";
import { restore } from "./support/stored.ts";

for (const { commit, folder } of RELEASES_WITH_FLEET) {
  Deno.test(`F6 a gateway and its centre go on from the notes of release ${commit} in PostgreSQL`, async () => {
    await using server = await PostgresServer.start();
    for (const [name, schema] of [["gateway", "saguin"], ["centre", "centre"]]) {
      await restore(server, fixture(folder, `${name}.sql`));
      // The broker waits for the killed broker's lease, so it is shortened.
      await server.sql(schema, "UPDATE saguin_lease SET lease_ms = 1000");
    }
    const moved = `${server.folder}/moved.db`;
    for (
      const args of [
        ["--check-storage", server.url],
        ["--postgresql-to-sqlite", server.url, moved],
        ["--check-storage", moved],
      ]
    ) {
      const { code, stdout, stderr } = await runToEnd(args);
      assert.equal(code, 0, stdout + stderr);
    }
    await findFleet({ kind: "killed", server }, folder);
    // The check passes over the size of this note, which the bridge has now changed.
    const excess = "SELECT size - length(topic) - length(payload) FROM latest_values " +
      "WHERE topic LIKE '%/sent'";
    assert.deepEqual(await server.sql("saguin", excess), [[0]]);
  });
}
