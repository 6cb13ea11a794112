/** `broker.mqtt.single_identifier_for` on each way that a message takes to a client. */
import assert from "node:assert/strict";
import { left, pinged, published, publishedTwice, taken, takenAll } from "../../support/clients.ts";
import { type ConnectOptions, encodePublish } from "../../support/mqtt_bytes.ts";
import { InProcessServer } from "../../support/server.ts";
import { type Received, WireClient } from "../../support/wire.ts";

const mqtt = 'single_identifier_for: [panel, "flow-*"]';
const channels = `log: {type: append, filter: log/#}
state: {type: latest, filter: state/#}
jobs: {type: queue, filter: jobs/#}`;
const TOPICS = ["plain/a", "log/a", "state/a"];

async function connect(server: InProcessServer, clientId: string, options: ConnectOptions = {}) {
  const client = await WireClient.open(server.port, options.level ?? 5);
  await client.connect({
    clientId,
    cleanStart: false,
    properties: { sessionExpiry: 600 },
    ...options,
  });
  await client.expectConnack();
  return client;
}

async function subscribe(client: WireClient, filter: string, identifier: number, qos = 1) {
  const properties = { subscriptionIdentifiers: [identifier] };
  await client.subscribe({ subscriptions: [{ filter, qos }], properties });
  await client.expectSuback(1, [qos]);
}

/** A client with two filters that match all `TOPICS`. */
async function overlapping(
  server: InProcessServer,
  clientId: string,
  qos = 1,
  options?: ConnectOptions,
) {
  const client = await connect(server, clientId, options);
  await subscribe(client, "+/a", 1, qos);
  await subscribe(client, "+/+", 2, qos);
  return client;
}

function identifiers({ properties }: Received<"publish">): number[] {
  return [...properties.subscriptionIdentifiers ?? []].sort();
}

function hints({ log }: InProcessServer) {
  return log.lines.filter(({ msg }) => msg.includes("broker.mqtt.single_identifier_for"))
    .map(({ level, fields }) => ({ level, ...fields }));
}

for (const qos of [0, 1, 2]) {
  Deno.test(`06 9.20 only a named client gets no identifier where several match, at QoS ${qos}`, async () => {
    await using server = await InProcessServer.start({
      mqtt,
      channels,
      broker: "session: {store_after: 50ms}",
    });
    using device = await connect(server, "device");
    using named = await overlapping(server, "flow-1", qos);
    using other = await overlapping(server, "panel-2", qos);
    for (const topic of [...TOPICS, "plain/b"]) {
      const sent = (qos === 2 ? publishedTwice : published)(device, topic, "1", { qos });
      const [, ...got] = await Promise.all([sent, taken(named, topic), taken(other, topic)]);
      assert.deepEqual(got.map(identifiers), topic === "plain/b" ? [[2], [2]] : [[], [1, 2]]);
    }
    assert.deepEqual(hints(server), [{ level: "info", client: "panel-2", topic: "plain/a" }]);
  });
}

Deno.test("06 9.20 retained messages and current values lose two equal identifiers too", async () => {
  await using server = await InProcessServer.start({ mqtt, channels });
  using device = await connect(server, "device");
  using panel = await connect(server, "panel");
  for (const root of ["plain", "state"]) {
    await published(device, `${root}/a`, "1", { retain: true });
    await subscribe(panel, `${root}/a`, 1);
    assert.deepEqual(identifiers(await taken(panel)), [1]);
    await subscribe(panel, `${root}/#`, 1);
    assert.deepEqual(identifiers(await taken(panel)), []);
  }
  assert.deepEqual(hints(server), []);
});

Deno.test("06 9.20 a job and the copy of a shared subscription keep their own identifier", async () => {
  await using server = await InProcessServer.start({ mqtt, channels });
  using device = await connect(server, "device");
  using panel = await overlapping(server, "panel");
  await subscribe(panel, "$share/group/plain/#", 3);
  await subscribe(panel, "$saguin/queue/jobs", 4);
  await published(device, "plain/a", "1");
  assert.deepEqual((await takenAll(panel, 2)).map(identifiers).sort(), [[], [3]]);
  await published(device, "jobs/a", "1");
  assert.deepEqual(identifiers(await taken(panel, "jobs/a")), [4]);
});

for (const change of ["reload", "restart"] as const) {
  Deno.test(`06 9.20 after a ${change} the key holds for what was in flight or queued before`, async () => {
    await using server = await InProcessServer.start({ channels });
    using device = await connect(server, "device");
    using before = await overlapping(server, "panel", 2);
    for (const topic of TOPICS) {
      await publishedTwice(device, topic, "in flight");
      assert.deepEqual(identifiers(await before.expectPublish(topic)), [1, 2]);
    }
    await left(before);
    for (const topic of ["plain/a", "log/a"]) await published(device, topic, "queued");
    server.configure({ mqtt });
    await (change === "reload" ? server.reload({}) : server.restart());
    using after = await connect(server, "panel");
    assert.deepEqual((await takenAll(after, 5)).flatMap(identifiers), []);

    await server.reload({ mqtt: undefined });
    await after.publish({ topic: "plain/a", payload: "last" });
    assert.deepEqual(identifiers(await taken(after, "plain/a", "last")), [1, 2]);
  });
}

Deno.test("06 9.20 identifiers that are left out do not count towards the Maximum Packet Size", async () => {
  await using server = await InProcessServer.start({ mqtt });
  const [topic, payload] = ["plain/a", "x".repeat(200)];
  const maximumPacketSize = encodePublish({ topic, payload, qos: 2, packetId: 1 }).length;
  using device = await connect(server, "device");
  using panel = await overlapping(server, "panel", 2, {
    properties: { sessionExpiry: 600, maximumPacketSize },
  });
  await publishedTwice(device, topic, payload);
  await taken(panel, topic, payload);
});

Deno.test("a session that goes on over MQTT 3.1.1 gets no identifiers, so the log names no key", async () => {
  await using server = await InProcessServer.start();
  await left(await overlapping(server, "panel"));
  using panel = await connect(server, "panel", { level: 4, properties: undefined });
  await panel.publish({ topic: "plain/a", payload: "1" });
  await taken(panel, "plain/a");
  await pinged(panel);
  assert.deepEqual(hints(server), []);
});
