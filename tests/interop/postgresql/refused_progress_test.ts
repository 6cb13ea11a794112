/** A replay for added filters, while PostgreSQL refuses the column `filter_progress`. */
import assert from "node:assert/strict";
import { findServer } from "../../../src/storage/postgresql/client/connection.ts";
import { left, subscribed, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { connect } from "../../wire/delivery/passed_sessions.ts";
import { serverOfFile, targetOf } from "./support/server.ts";

const postgresql = await serverOfFile();

/** Returns a broker with three topics of records, whose positions a dump is reading. */
async function duringDump() {
  const schema = postgresql.schema();
  const server = await InProcessServer.start({
    url: postgresql.url,
    providerKeys: `schema: ${schema}`,
    channels: "log: {type: append, upgrade_qos: true}",
  });
  const words = "a1 b1 b2 c1 c2 c3".split(" ");
  await server.publish(...words.map((word) => [`log/${word[0]}`, word] as const));
  const dump = await findServer(targetOf(postgresql.url, schema), { settings: {} });
  await dump.run([["BEGIN"], ["LOCK positions IN ACCESS SHARE MODE"]]);
  return {
    server,
    rows: async (sql: string) => (await dump.run([[sql]]))[0],
    async [Symbol.asyncDispose]() {
      await dump.end();
      await server[Symbol.asyncDispose]();
    },
  };
}

/** Leaves a reader whose window holds the records of c, so that those of b are still owed. */
async function leaveInReplay(server: InProcessServer, id = "reader"): Promise<void> {
  const { client } = await connect(server, id, { properties: { receiveMaximum: 3 } });
  await subscribed(client, "log/c", 2);
  for (const word of ["c1", "c2", "c3"]) await client.expectPublish("log/c", word);
  await subscribed(client, "log/b", 2);
  await left(client);
}

for (const byOwner of [false, true]) {
  const when = byOwner ? "whose owner has added it meanwhile" : "without the column";
  Deno.test(`D11.44 a restart skips nothing of a replay in a table ${when}`, async () => {
    await using site = await duringDump();
    const { server } = site;
    await leaveInReplay(server);
    await server.stop();
    if (byOwner) {
      await site.rows("ALTER TABLE positions ADD COLUMN filter_progress text");
      await site.rows("COMMIT");
    }
    await server.start();
    await server.restart();
    await server.publish(["log/c", "c4"]);
    using back = await connect(server, "reader");
    assert.deepEqual((await takenAll(back.client, 6)).map(text).sort().join(), "b1,b2,c1,c2,c3,c4");
    // The connection has the first 30 seconds again.
    await subscribed(back.client, "log/a", 2);
    await server.publish(["log/c", "c5"]);
    assert.deepEqual((await takenAll(back.client, 2)).map(text), ["a1", "c5"]);
  });
}

Deno.test("the end of a dump gives absent readers their progress without any traffic", async () => {
  await using site = await duringDump();
  const { server } = site;
  for (const id of ["first", "second"]) await leaveInReplay(server, id);
  const notes = () => site.rows("SELECT 1 FROM latest_values WHERE channel = '$saguin/readers'");
  await server.time.pass(1_000);
  await site.rows("COMMIT");
  assert.equal((await notes()).length, 2);
  await until("the notes to go", async () => {
    await server.time.pass(11_000);
    return (await notes()).length === 0;
  });
  const whole = await site.rows("SELECT reader FROM positions WHERE filter_progress <> ''");
  assert.deepEqual(whole.flat().sort(), ["mqtt:first", "mqtt:second"]);
});
