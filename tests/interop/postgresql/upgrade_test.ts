/** What earlier releases stored in PostgreSQL, under the broker as its users run it. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { loadConfiguration } from "../../../src/config/load.ts";
import { hasEarlierData } from "../../../src/server/upgrade_notes/earlier_data.ts";
import { SCHEMA_VERSION } from "../../../src/storage/postgresql/schema/schema.ts";
import { BrokerProcess, runToEnd } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { Contents, RELEASES } from "../../upgrade/contents.ts";
import { PostgresServer } from "./support/server.ts";
import { restore, storedIn } from "./support/stored.ts";

// The first release had no PostgreSQL provider.
for (const { commit, schema, folder } of RELEASES.slice(1)) {
  Deno.test(`F6 what release ${commit} left in PostgreSQL opens and is complete`, async () => {
    await using server = await PostgresServer.start();
    const file = `../../../fixtures/stored/${folder}/postgresql.sql.gz`;
    await restore(server, gunzipSync(Deno.readFileSync(new URL(file, import.meta.url))));
    // The migration and the broker both wait for the killed broker's lease, so it is shortened.
    await server.sql("saguin", "UPDATE saguin_lease SET lease_ms = 1000");
    // A check and a migration read the old schema as it is.
    for (
      const args of [
        ["--check-storage", server.url],
        ["--postgresql-to-sqlite", server.url, `${server.folder}/moved.db`],
      ]
    ) {
      const { code, stdout, stderr } = await runToEnd(args);
      assert.equal(code, 0, stdout + stderr);
    }
    const version = async () => (await server.sql("saguin", "SELECT version FROM meta"))[0][0];
    const released = schema - RELEASES[0].schema;
    assert.equal(await version(), released);
    const contents = new Contents("killed", { schema, postgresql: storedIn(server) });
    const path = `${server.folder}/saguin.yaml`;
    const place = { directory: server.folder, port: freePort(), database: "" };
    Deno.writeTextFileSync(path, contents.configuration(place));
    const checked = await runToEnd(["--check-config", path, "--strict"]);
    assert.doesNotMatch(checked.stdout, /will not start|not read/, checked.stdout + checked.stderr);
    assert.equal(checked.code, 0, checked.stderr);
    const { configuration } = loadConfiguration(path);
    assert.equal(await hasEarlierData({ configuration }), released <= 2);
    await using broker = await BrokerProcess.start(contents.configuration);
    assert.equal(await hasEarlierData({ configuration }), false);
    if (released < SCHEMA_VERSION) {
      await broker.line(new RegExp(`storage is upgraded.* from=${released} to=${SCHEMA_VERSION} `));
    }
    await contents.find(broker);
    assert.equal((await broker.stop()).code, 0);
    const { code, stdout, stderr } = await runToEnd(["--check-storage", server.url]);
    assert.equal(code, 0, stdout + stderr);
  });
}
