/** A client's `connected` and `disconnected` are two topics, which have to stay in one order. */
import assert from "node:assert/strict";
import { Receiver } from "../../bridge/receiver.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { EVENTS, Watcher } from "./watcher.ts";

const VISITS = 'visits: {type: append, filter: "$SYS/brokers/+/clients/#"}';

for (const [from, channels] of [["its buffer", undefined], ["a channel", VISITS]]) {
  Deno.test(`H4.10 a refused disconnect holds back the next connect of a webhook that reads ${from}`, async () => {
    await using receiver = new Receiver();
    const end = `${EVENTS}pump/disconnected`;
    receiver.answer = ({ records }) => records.some(({ topic }) => topic === end) ? 422 : 204;
    const hook = receiver.webhook([`${EVENTS}#`]);
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { broker: "presence: true", channels }) +
      `bridges: ${JSON.stringify({ hook })}\n`
    );
    const eventsOf = (id: string) =>
      receiver.accepted.filter(({ topic }) => topic.startsWith(`${EVENTS}${id}/`))
        .map(({ payload }) => JSON.parse(payload).reason ?? "connected");
    using watcher = await Watcher.at(broker.port, `${EVENTS}#`);
    await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
    using _back = await WireClient.connected(broker.port, { clientId: "pump" });
    await watcher.expectEvents("pump", ["connected", "normal", "connected"]);
    using _other = await WireClient.connected(broker.port, { clientId: "other" });
    await until("another client's event", () => eventsOf("other").length > 0);
    assert.deepEqual(eventsOf("pump"), ["connected"]);

    // What is held back is stored, so it survives a restart.
    await broker.stop();
    receiver.answer = () => 204;
    await broker.startAgain();
    await until("the held events", () => eventsOf("pump").length >= 4);
    assert.deepEqual(eventsOf("pump"), ["connected", "normal", "connected", "kicked"]);
  });
}

Deno.test("H4.10 an ordered group gives both events of a client to one member", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { provider: "memory", broker: "presence: true" })
  );
  const filter = `$share/g:ordered/${EVENTS}#`;
  using one = await Watcher.at(broker.port, filter, { clientId: "one" });
  using two = await Watcher.at(broker.port, filter, { clientId: "two" });
  for (let i = 0; i < 12; i++) {
    const clientId = `pump-${i}`;
    await (await WireClient.connected(broker.port, { clientId })).disconnect();
    const heard = () => [one.events(clientId), two.events(clientId)];
    await until(`the events of ${clientId}`, () => heard().flat().length === 2);
    assert.deepEqual(heard().filter(({ length }) => length > 0), [["connected", "normal"]]);
  }
});

Deno.test("H4.10 a latest channel that has both events keeps only the last one of each client", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      broker: "presence: true",
      channels: 'last: {type: latest, filter: "$SYS/brokers/#"}',
    })
  );
  using early = await Watcher.at(broker.port, `${EVENTS}#`);
  await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
  await early.expectEvents("pump", ["connected", "normal"]);
  using _back = await WireClient.connected(broker.port, { clientId: "pump" });
  await early.expectEvents("pump", ["connected", "normal", "connected"]);
  using late = await Watcher.at(broker.port, `${EVENTS}#`);
  using _last = await WireClient.connected(broker.port, { clientId: "zero" });
  await late.expectEvents("zero", ["connected"]);
  await late.expectEvents("pump", ["connected"]);
});

Deno.test("H4.10 a refused disconnect holds back the next connect of an MQTT bridge", async () => {
  const acl = (
    filter: string,
  ) => `roles: {site: [{topic: "#", allow: [read]}, {topic: "${filter}", allow: [write]}]}
anonymous: [site]\n`;
  await using peer = await BrokerProcess.start((place) => {
    Deno.writeTextFileSync(`${place.directory}/acl.yaml`, acl("site/+/connected"));
    const mqtt = `acl_file: ${place.directory}/acl.yaml\nallow_anonymous: true`;
    return configurationText(place, { provider: "memory", mqtt });
  });
  using central = await Watcher.at(peer.port, "site/#");
  const up = {
    peer: `tcp://127.0.0.1:${peer.port}`,
    client_id: "site",
    retry_min: "10ms",
    topics: [{ direction: "out", filter: `${EVENTS}#`, topic: "site/$#" }],
  };
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: "presence: true" }) + `bridges: ${JSON.stringify({ up })}\n`
  );
  using watcher = await Watcher.at(broker.port, `${EVENTS}#`);
  await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
  using _back = await WireClient.connected(broker.port, { clientId: "pump" });
  await watcher.expectEvents("pump", ["connected", "normal", "connected"]);
  using _other = await WireClient.connected(broker.port, { clientId: "other" });
  await central.expectEvents("other", ["connected"]);
  await central.expectEvents("pump", ["connected"]);

  await broker.stop();
  Deno.writeTextFileSync(`${peer.directory}/acl.yaml`, acl("site/#"));
  peer.signal("SIGHUP");
  await peer.line(/msg="reloaded/);
  await broker.startAgain();
  await central.expectEvents("pump", ["connected", "normal", "connected", "kicked"]);
});
