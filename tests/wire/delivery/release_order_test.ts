/** The order of one client's QoS 2 publishes, whose releases come one behind the other (MQTT 5 4.6). */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { readerOn, subscribed, takenAll } from "../../support/clients.ts";
import { overBoth, text } from "../../support/house.ts";
import { encodePublish, encodePubrel, join } from "../../support/mqtt_bytes.ts";
import { WireClient } from "../../support/wire.ts";

const WINDOW = 40;
const ROUNDS = 5;
const topic = "d20/t";

overBoth(
  "broadcasts of one client, retained values among them, stand in the order of its PUBRELs",
  { broker: `qos2:\n  max_inflight_per_client: ${WINDOW}` },
  async (house) => {
    using reader = await readerOn(house, "reader", topic, 0);
    using writer = await house.client({ clientId: "writer" });
    const ids = Array.from({ length: WINDOW }, (_, i) => i + 1);
    const sent: string[] = [];
    const got: string[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      await writer.send(join(...ids.map((packetId) => {
        const payload = `${round}:${packetId}`;
        sent.push(payload);
        return encodePublish({ topic, payload, qos: 2, packetId, retain: packetId % 2 === 0 });
      })));
      for (const packetId of ids) await writer.expectPubrec(packetId);
      await writer.send(join(...ids.map((packetId) => encodePubrel({ packetId }))));
      while (got.length < sent.length) got.push(text(await reader.expect("publish")));
      for (let i = 0; i < WINDOW; i++) await writer.expect("pubcomp");
    }
    assert.deepEqual(got, sent);
    using late = await readerOn(house, "late", topic, 0);
    assert.equal(text(await late.expect("publish")), sent.at(-1));
  },
);

Deno.test("D17.13 a retained value does not overtake a release that two providers store", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: "session:\n  storage: volatile" })
      .replace("providers:\n", "providers:\n      volatile: {type: memory, snapshot_dir: none}\n")
  );
  const properties = { sessionExpiry: 60 };
  using reader = await WireClient.connected(broker.port, { clientId: "reader", properties });
  await subscribed(reader, topic, 1);
  await reader.disconnect();
  using writer = await WireClient.connected(broker.port);
  await writer.publish({ topic, payload: "old", qos: 2, packetId: 1, retain: true });
  await writer.expectPubrec(1);
  await writer.send(join(
    encodePubrel({ packetId: 1 }),
    encodePublish({ topic, payload: "new", qos: 1, packetId: 2, retain: true }),
  ));
  const answers = [await writer.next(), await writer.next()];
  assert.deepEqual(answers.map(({ type }) => type).sort(), ["puback", "pubcomp"]);
  using again = await WireClient.connected(broker.port, {
    clientId: "reader",
    cleanStart: false,
    properties,
  });
  assert.deepEqual((await takenAll(again, 2)).map(text), ["old", "new"]);
  await subscribed(writer, topic, 0);
  await writer.expectPublish(topic, "new");
});
