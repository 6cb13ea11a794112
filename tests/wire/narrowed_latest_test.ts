/** The readers of a `latest` channel that still stores values of topics which it has lost. */
import assert from "node:assert/strict";
import { ScriptedPeer } from "../bridge/peers.ts";
import { rule, to } from "../bridge/sites.ts";
import { askAt } from "../http/gateway.ts";
import { left, nothingBeforeMarker, subscribed, takenAll } from "../support/clients.ts";
import { text } from "../support/house.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const WIDE = "state: {type: latest, filter: site/#}";
const NARROW = "state: {type: latest, filter: site/doors/#}";
const VALVES = "valves: {type: latest, filter: site/valves/#}";

const DOOR = "site/doors/front";
const VALVE = "site/valves/main";

/** Asserts that `client` gets these values, in any order, and no other. */
async function gets(
  server: InProcessServer,
  client: WireClient,
  ...values: string[]
): Promise<void> {
  const got = await takenAll(client, values.length);
  assert.deepEqual(got.map((each) => `${each.topic}=${text(each)}`).sort(), values);
  using writer = await WireClient.connected(server.port);
  await nothingBeforeMarker(client, writer, DOOR);
}

Deno.test("02b 11 after a narrower filter, no reader gets the old value of a lost topic", async () => {
  const http = freePort();
  await using server = await InProcessServer.start({
    channels: WIDE,
    broker: `http: {listen: {tcp: {address: "127.0.0.1:${http}"}}}`,
  });
  const kept = { clientId: "away", cleanStart: false, properties: { sessionExpiry: 600 } };
  const away = await WireClient.connected(server.port, kept);
  await subscribed(away, "site/#");
  await left(away);
  await server.publish([VALVE, "open"], [DOOR, "shut"]);
  server.configure({ channels: NARROW });
  await server.restart();

  const { rows } = await server.answer("messages/channel?channel=state");
  assert.deepEqual(rows.map(({ topic }: { topic: string }) => topic), [DOOR]);
  const tree = JSON.stringify(await server.answer("topics?below=site"));
  assert.match(tree, /doors/);
  assert.doesNotMatch(tree, /valves/);
  assert.equal((await askAt(http, "GET", `/v1/topics/${VALVE}`, {})).status, 404);
  const compared = await Array.fromAsync(server.broker.peers.values.scan("#", true));
  assert.deepEqual(compared.map(({ topic }) => topic), [DOOR]);
  const back = await WireClient.connected(server.port, kept);
  await gets(server, back, `${DOOR}=shut`);
  await left(back);

  await server.publish([VALVE, "closed", { retain: true }]);
  for (const filters of [["site/#"], [VALVE, DOOR]]) {
    using reader = await WireClient.connected(server.port);
    await reader.subscribe({ subscriptions: filters.map((filter) => ({ filter, qos: 1 })) });
    await reader.expect("suback");
    await gets(server, reader, `${DOOR}=marker`, `${VALVE}=closed`);
  }
});

Deno.test("02b 11 a value inside the filter is still served when a new channel takes its topic", async () => {
  await using server = await InProcessServer.start({ channels: WIDE });
  await server.publish([VALVE, "open"]);
  await server.reload({ channels: `${WIDE}\n${VALVES}` });
  using reader = await WireClient.connected(server.port);
  await subscribed(reader, "site/#");
  await gets(server, reader, `${VALVE}=open`);
});

Deno.test("02b 11 a bridge does not send the waiting value of a topic that the channel has lost", async () => {
  using peer = new ScriptedPeer();
  const bridges = (port: number) =>
    `bridges: ${JSON.stringify({ up: to({ port }, [rule("out", "site/#")]) })}\n`;
  await using server = await InProcessServer.start({ channels: WIDE, more: bridges(freePort()) });
  await server.publish([VALVE, "open"], [DOOR, "shut"]);
  server.configure({ channels: NARROW, more: bridges(peer.port) });
  await server.restart();
  const sent = () => peer.all("publish").map(({ topic }) => topic);
  await until("the door's value", () => sent().includes(DOOR));
  assert.deepEqual(sent(), [DOOR]);
});

Deno.test("02b 11 a narrower filter takes no record from an append channel and no job from a queue", async () => {
  const channels = (level: string) =>
    `log: {type: append, filter: log/${level}#}\njobs: {type: queue, filter: jobs/${level}#}`;
  await using server = await InProcessServer.start({ channels: channels("") });
  await server.publish(["log/out/1", "record"], ["jobs/out/1", "job"]);
  server.configure({ channels: channels("in/") });
  await server.restart();
  for (const [filter, topic] of [["log/#", "log/out/1"], ["$saguin/queue/jobs", "jobs/out/1"]]) {
    using reader = await WireClient.connected(server.port);
    await subscribed(reader, filter);
    await reader.expectPublish(topic);
  }
});
