/**
 * A client holds the packet identifier of a QoS 2 message until PUBREL, and drops whatever else comes
 * under it. So it needs that PUBREL also when the broker cannot send the message again.
 */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  left,
  nothingMore,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const CONFIG = { snapshots: true, channels: "state: {type: latest}" };

/** Returns all that the broker sends without an answer. */
async function unanswered(house, client) {
  const packets = [];
  for (let before = -1; before < packets.length;) {
    before = packets.length;
    for (let trip = 0; trip < 3; trip++) {
      await house.settled();
      await client.pingreq();
      for (let packet; (packet = await client.next()).type !== "pingresp";) packets.push(packet);
    }
  }
  return packets;
}

async function nothingAfterRestart(house) {
  await house.restart();
  using client = (await durable(house, "a")).client;
  await nothingMore(client);
}

async function storeSession(house) {
  house.faults.clear();
  await house.time.pass(1_000);
  await until("the session to be stored", () => house.broker.sessions.unstored.size === 0);
}

for (
  const [filter, topic, stored] of [
    ["plain", "plain", "before"],
    ["plain", "plain", "after"],
    ["$share/g/plain", "plain", "before"],
    ["$share/g/plain", "plain", "after"],
    ["state/#", "state/a", "after"],
  ]
) {
  const name = `D8.52 ${filter} from memory gets its PUBREL, with the session stored ${stored} it`;
  overBoth(name, CONFIG, async (house) => {
    house.faults.refuse("sessions.begin", "full");
    using client = (await durable(house, "a", { level: 4 })).client;
    await subscribed(client, filter, 2);
    if (stored === "before") await storeSession(house);
    using writer = await house.client({ clientId: "w" });
    // Of ordinary messages, only one that awaits no answer goes on without the log.
    const publish = async (payload) => {
      if (topic !== "plain") return await publishedTwice(writer, topic, payload);
      const device = await house.client({ will: { topic, payload, qos: 2 } });
      house.faults.refuse("submit", "full", 1);
      device.close();
    };
    await publish("finished");
    await taken(client, topic, "finished");
    await nothingMore(client);
    await publish("open");
    const { packetId } = await client.expectPublish(topic, "open");
    await storeSession(house);

    await house.restart();
    using back = (await durable(house, "a", { level: 4 })).client;
    const releases = (await unanswered(house, back)).filter(({ type }) => type === "pubrel");
    assert.deepEqual(releases.map((each) => each.packetId), [packetId]);
  });
}

overBoth("D8.52 a resend that has become too large gets its PUBREL", CONFIG, async (house) => {
  const first = await durableOn(house, "a", "plain", { qos: 2 });
  using writer = await house.client({ clientId: "w" });
  await publishedTwice(writer, "plain", "x".repeat(1_000));
  const { packetId } = await first.expectPublish("plain");
  await left(first);

  const { client: small } = await durable(house, "a", { properties: { maximumPacketSize: 200 } });
  await small.expectPubrel(packetId);
  await small.pubcomp(packetId);
  await left(small);
  await nothingAfterRestart(house);
});
