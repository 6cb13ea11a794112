/** Before the broker's tables are made or upgraded, `--check-config` says what the start will. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import { serverOfFile } from "./support/server.ts";
import { restore } from "./support/stored.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";

const server = await serverOfFile();

const OWN = "CREATE SCHEMA saguin AUTHORIZATION saguin";
const NO_SCHEMAS = "REVOKE CREATE ON DATABASE postgres FROM saguin";
const OLDEST = new URL("../../../fixtures/stored/schema-21/postgresql.sql.gz", import.meta.url);

const CASES = {
  "an empty database": {},
  "an empty schema": { sql: [OWN, NO_SCHEMAS] },
  "a database that allows no schema": { sql: [NO_SCHEMAS], says: /permission denied/ },
  "another user's schema": { sql: ["CREATE SCHEMA saguin"], says: /permission denied/ },
  "a server without a standby": { acknowledge: "replicated", says: /no synchronous standby/ },
  "a table with a name of the broker's": {
    sql: [OWN, "CREATE TABLE channels ()"],
    says: /relation .*channels.* already exists/,
  },
  "a table with a route's name": {
    sql: [OWN, "CREATE TABLE heat (n int)"],
    says: /it has no column _id/,
  },
  "an old schema that the user may not upgrade": {
    dump: OLDEST,
    sql: [
      "UPDATE saguin_lease SET lease_ms = 1",
      "ALTER TABLE amqp_msg OWNER TO postgres",
      "GRANT ALL ON amqp_msg TO saguin",
    ],
    says: /may not upgrade the schema from version 1/,
  },
};

for (const [name, { sql = [], acknowledge, dump, says }] of Object.entries(CASES)) {
  Deno.test(`--check-config agrees with the start on ${name}`, async () => {
    await server.sql("public", "DROP SCHEMA IF EXISTS saguin CASCADE");
    await server.sql("public", "GRANT CREATE ON DATABASE postgres TO saguin");
    if (dump) await restore(server, gunzipSync(Deno.readFileSync(dump)));
    for (const text of sql) await server.sql("saguin", text);
    const ingest = "routes: [{filter: heat/+, table: heat, columns: {n: REAL}}]";
    const text = (place) => configurationText(place, { url: server.url, acknowledge, ingest });
    const file = `${server.folder}/saguin.yaml`;
    Deno.writeTextFileSync(file, text({ port: freePort() }));
    const checked = await runToEnd(["--check-config", file, "--strict"]);
    if (says === undefined) {
      assert.doesNotMatch(checked.stdout + checked.stderr, /will not start|not read/);
      assert.equal(checked.code, 0, checked.stderr);
      await using broker = await BrokerProcess.start(text);
      return assert.equal((await broker.stop()).code, 0);
    }
    for (const { code, stdout, stderr } of [checked, await runToEnd(["--config", file])]) {
      assert.match(stdout + stderr, says);
      assert.equal(code, 1);
    }
  });
}

Deno.test("--check-config counts the retained messages that a new channel would delete", async () => {
  const options = { url: server.url, providerKeys: `schema: ${server.schema()}` };
  await using broker = await BrokerProcess.start((place) => configurationText(place, options));
  using client = await WireClient.connected(broker.port);
  await client.publish({
    topic: "doors/front",
    payload: "open",
    qos: 1,
    packetId: 1,
    retain: true,
  });
  await client.expect("puback");
  const file = `${broker.directory}/new.yaml`;
  const channels = "doors: {type: append}";
  Deno.writeTextFileSync(file, configurationText(broker, { ...options, channels }));
  const { stdout, stderr } = await runToEnd(["--check-config", file, "--strict"]);
  assert.match(
    stderr,
    /channel doors would delete 1 retained message, such as that of doors\/front/,
  );
  assert.doesNotMatch(stdout, /not counted/);
});
