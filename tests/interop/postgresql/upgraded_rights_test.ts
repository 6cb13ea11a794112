import assert from "node:assert/strict";
import { change } from "../../storage/salvage/support.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { outcomeOf } from "../../support/in_process.ts";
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

  Deno.test(`the users of release ${commit} move through every provider, and get checksums in SQLite`, async () => {
    await using server = await PostgresServer.start();
    await restore(server, fixture(folder, "rights.sql"));
    const [first, snapshots, second] = ["first.db", "snapshots", "second.db"]
      .map((name) => `${server.folder}/${name}`);
    const succeeds = async (...args) => {
      const { code, stdout, stderr } = await outcomeOf(args);
      assert.equal(code, 0, stdout + stderr);
    };
    await succeeds("--postgresql-to-sqlite", server.url, first);
    await succeeds("--sqlite-to-snapshots", first, snapshots);
    await succeeds("--snapshots-to-sqlite", snapshots, second);
    await server.sql("public", "DROP SCHEMA saguin CASCADE");
    await succeeds("--sqlite-to-postgresql", second, server.url);
    await using broker = await BrokerProcess.start(rightsSite(server.url));
    await findRights(broker);

    for (const file of [first, second]) {
      await succeeds("--check-storage", file);
      change(
        file,
        `UPDATE latest_values SET payload = CAST(replace(payload, 'zone1', 'zone2') AS BLOB)
        WHERE channel = '$saguin/users'`,
      );
      for (
        const args of [
          ["--check-storage", file],
          ["--sqlite-to-postgresql", file, server.url, "--schema", server.schema()],
          ["--sqlite-to-snapshots", file, `${file}.snapshots`],
        ]
      ) {
        const { code, stdout, stderr } = await outcomeOf(args);
        assert.match(stdout + stderr, /checksum|garbled/, args[0]);
        assert.equal(code, 1, args[0]);
      }
    }
  });
}
