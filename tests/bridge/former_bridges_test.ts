import assert from "node:assert/strict";
import { keptStore } from "../../src/config/resolve/bridges.ts";
import { channelFile } from "../../src/storage/snapshot/files/file_names.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer } from "../support/server.ts";
import { assertFormerBridges } from "./former_bridges.ts";

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`messages that wait for a former webhook, in a ${provider} provider`, async (t) => {
    await using server = new InProcessServer();
    server.configure({ provider, snapshotDir: server.place.directory });
    await assertFormerBridges(t, server);
  });
}

Deno.test("the damaged buffer of a former MQTT bridge stops no start, and its drop needs the scope", async () => {
  await using server = new InProcessServer();
  const { directory } = server.place;
  const peer = `tcp://127.0.0.1:${freePort()}`;
  const more =
    `bridges: {centre: {peer: "${peer}", client_id: north, topics: [{direction: both, filter: a/#}]}}`;
  server.configure({ provider: "memory", snapshotDir: directory, more });
  await server.start();
  await server.publish(["a/1", "1"]);
  server.configure({ more: "" });
  await server.restart();
  assert.match(`${await server.problems("former_bridge")}`, /its 1 waiting message\./);
  Deno.writeTextFileSync(`${directory}/${channelFile(keptStore("centre", "a/#"))}`, "garbage");
  await server.restart();
  assert.match(`${await server.problems("former_bridge")}`, /cannot be read/);
  for (const [action, status] of [["drop-channel", 403], ["drop-bridge", 200]]) {
    const line = `operator:${cheapHash("secret")}:/v1/operations,/v1/actions/${action}`;
    Deno.writeTextFileSync(`${directory}/operators`, line);
    assert.ok(await server.reload({}));
    assert.equal(await server.act("drop-bridge", { bridge: "centre" }), status);
  }
  assert.deepEqual(await server.problems("former_bridge"), []);
});

Deno.test("a position from an earlier release raises nothing, and a site without bridges gets no note", async () => {
  await using server = await InProcessServer.start({
    provider: "sqlite",
    channels: "log: {type: append, filter: log/#}",
  });
  const log = () => server.broker.routes.channel("log");
  const position = { reader: "bridge:old log/#", offset: 1, expiry: 0, lastSeen: 0n };
  await log().store.savePosition(position, "answering");
  await server.publish(["log/1", "1"], ["log/2", "2"]);
  await server.restart();
  assert.ok(log().store.hasPosition(position.reader));
  assert.deepEqual(await server.problems("former_bridge"), []);
  assert.throws(() => log().provider.latest("$saguin/bridges"));
  assert.ok(!log().provider.unopened.includes("$saguin/bridges"));
});
