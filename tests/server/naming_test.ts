/** Problems name topics and client ids only to the operators who may see them. */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { INT32, sparkplug } from "../ingest/sparkplug.ts";
import { subscribed } from "../support/clients.ts";
import { InProcessServer, SECOND, type ServerOptions } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

/** Every topic and client id that must stay hidden has this word. */
const NAME = /miller/;

const OF_THE_OVERVIEW = ["overview", "overview/status", "overview/bridges", "alerts"];

async function watched(options: ServerOptions): Promise<InProcessServer> {
  const server = new InProcessServer({ ...options, alerts: "broker: true" });
  const wallboard = `wallboard:${cheapHash("secret")}:/metrics,/v1/operations/overview\n`;
  Deno.writeTextFileSync(`${server.place.directory}/operators`, wallboard, { append: true });
  await server.start();
  return server;
}

async function seenBy(
  server: InProcessServer,
  operator: string,
  paths = OF_THE_OVERVIEW,
): Promise<string> {
  const answers = await Promise.all(paths.map((path) => server.request(path, "GET", operator)));
  assert.ok(answers.every(({ status }) => status === 200));
  return answers.map(({ body }) => body).join("\n");
}

/** Waits until `path` gives the name to a full operator. The other one learns only `says` there. */
async function assertHidden(server: InProcessServer, path: string, says: RegExp): Promise<void> {
  await until(`${path} with a name`, async () => {
    await server.time.pass(5 * SECOND);
    return NAME.test(await seenBy(server, "operator", [path]));
  });
  await seenBy(server, "operator");
  assert.match(await seenBy(server, "wallboard", [path]), says);
  assert.doesNotMatch(await seenBy(server, "wallboard"), NAME);
}

async function leaveSession(server: InProcessServer, filter: string): Promise<void> {
  using client = await WireClient.connected(server.port, {
    clientId: "miller",
    properties: { sessionExpiry: 86_400 },
  });
  await subscribed(client, filter);
  await client.disconnect();
}

Deno.test("a failed checksum names no topic, also in an alert from before a restart", async () => {
  await using server = await watched({ channels: "ward: {type: latest}" });
  await server.publish(["ward/miller", "yes"]);
  await server.stop();
  server.sql("UPDATE latest_values SET payload = CAST('yer' AS BLOB) WHERE channel = 'ward'");
  await server.start();
  await leaveSession(server, "ward/#");
  await assertHidden(server, "overview/status", /fail their checksum/);
  await assertHidden(server, "alerts", /fail their checksum/);
  await server.restart();
  assert.match(await seenBy(server, "operator", ["alerts"]), NAME);
  assert.doesNotMatch(await seenBy(server, "wallboard"), NAME);
});

Deno.test("a position that was pulled back, and a salvage, name no reader", async () => {
  await using server = await watched({
    channels: "log: {type: append}\nother: {type: append}",
    providerKeys: "on_damage: salvage",
  });
  await leaveSession(server, "log/#");
  await server.stop();
  server.sql("UPDATE positions SET offset = 500, checksum = NULL WHERE channel = 'log'");
  await server.start();
  await assertHidden(server, "alerts", /The position of a reader in log was pulled back/);

  await server.publish(["log/a", "1"], ["log/a", "2"], ["log/a", "3"]);
  await server.stop();
  server.sql("DELETE FROM records WHERE channel = 'log' AND offset = 2");
  server.sql("UPDATE channels SET next = 1 WHERE name = 'log'");
  await server.start();
  assert.match(`${await server.problems("salvage")}`, NAME);
  await assertHidden(
    server,
    "overview/status",
    /is salvaged: channel log: lost 1 record, offsets 2\./,
  );
});

Deno.test("a Sparkplug certificate that is not stored is not named", async () => {
  await using server = await watched({
    mqtt: "sparkplug: {certificates: true}",
    limits: "max_topic_levels: 5",
  });
  await server.publish([
    "spBv1.0/g/NBIRTH/miller",
    sparkplug(1, { name: "T", type: INT32, int: 1 }),
  ]);
  await assertHidden(server, "overview/status", /A Sparkplug certificate is not stored/);
});

Deno.test("a bridge names no topic that its peer refuses, and does not quote the peer", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => 0x87;
  const topics = [{ direction: "out", filter: "log/#", topic: "log/$#" }];
  const up = { peer: `tcp://127.0.0.1:${peer.port}`, client_id: "gateway", topics };
  await using server = await watched({
    channels: "log: {type: append}",
    more: `bridges: ${JSON.stringify({ up })}`,
  });
  await server.publish(["log/miller", "1"]);
  await assertHidden(server, "overview/status", /Bridge up (is held|has parked)/);
  await assertHidden(server, "overview/bridges", /the log says why/);
  await assertHidden(server, "alerts", /Bridge up/);

  peer.connack = { reasonCode: 0x87, properties: { reasonString: "not with log/miller" } };
  peer.cut();
  await until("the refused connection", async () => {
    await server.time.pass(SECOND);
    return /not with log/.test(`${await server.problems("bridge")}`);
  });
  await assertHidden(server, "overview/status", /the peer refused the connection: .*\(0x87\)"/);
});
