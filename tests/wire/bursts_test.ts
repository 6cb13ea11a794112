/** Clients that send more at once than their rate or their allowance. */
import assert from "node:assert/strict";
import { durable, nothingMore, published, subscribed, taken } from "../support/clients.ts";
import { type House, overBoth } from "../support/house.ts";
import { encodePublish, join } from "../support/mqtt_bytes.ts";
import { until } from "../support/wait.ts";
import type { WireClient } from "../support/wire.ts";

/** Sends the numbers from 1 to `count` in one write. */
function burst(client: WireClient, count: number, qos: number): Promise<void> {
  const { level } = client;
  return client.send(
    join(
      ...Array.from(
        { length: count },
        (_, i) => encodePublish({ level, topic: "t", payload: `${i + 1}`, qos, packetId: i + 1 }),
      ),
    ),
  );
}

function read(house: House, publishes: number): Promise<boolean> {
  return until(
    `${publishes} publishes to be read`,
    () => house.counters.publishesReceived === publishes,
  );
}

for (const [level, qos] of [[5, 1], [4, 1], [4, 0]] as const) {
  overBoth(
    `a backlog at level ${level} and QoS ${qos} is read at publish_rate, and whole`,
    { limits: "publish_rate: 5" },
    async (house) => {
      using reader = await house.client();
      await subscribed(reader, "t", 0);
      using vehicle = await house.client({ level, keepAlive: 1 });
      await burst(vehicle, 20, qos);
      for (let i = 1; i <= 20; i++) {
        if (i > 5) {
          await read(house, i);
          await nothingMore(reader);
          await house.time.pass(200);
        }
        await taken(reader, "t", `${i}`);
        if (qos === 1) await vehicle.expectPuback(i);
      }
      assert.equal(house.lines("a client is over its rate and is read more slowly").length, 1);
    },
    ["memory"],
  );
}

overBoth(
  "bytes over the rate count after a reconnect, and only a wait of over five minutes refuses",
  {
    limits: "publish_bytes: 100",
  },
  async (house) => {
    using first = await house.client({ clientId: "a" });
    await published(first, "t", "x".repeat(31_000));
    using again = await house.client({ clientId: "a" });
    await burst(again, 1, 1);
    assert.match(
      (await again.expectPuback(1, 0x97)).properties.reasonString!,
      /publish_bytes \(100 /,
    );
    assert.equal(house.counters.publishRefused.get("publish rate exceeded"), 1);
    await house.time.leap(10_000);
    await burst(again, 1, 1);
    await read(house, 3);
    await house.time.leap(300_000);
    await again.expectPuback(1);
  },
  ["memory"],
);

overBoth("no hold expires while its PUBREL waits behind the rate", {
  limits: "publish_rate: 1",
  broker: "qos2: {expires_after: 2s}",
}, async (house) => {
  using client = await house.client();
  await burst(client, 6, 2);
  await client.expectPubrec(1);
  await client.pubrel(1);
  for (let i = 2; i <= 6; i++) {
    await read(house, i);
    await house.time.pass(1_000);
    await client.expectPubrec(i);
  }
  await client.expectPubcomp(1);
}, ["memory"]);

overBoth("a burst of MQTT 3.1.1 at QoS 2 is held back and arrives whole", {
  broker: "qos2: {max_inflight_per_client: 3}",
}, async (house) => {
  using reader = await house.client();
  await subscribed(reader, "t", 0);
  using old = await house.client({ level: 4 });
  const gate = house.faults.hold("submit");
  await burst(old, 60, 2);
  await read(house, 4);
  await nothingMore(reader);
  assert.equal(gate.waiting, 4);
  gate.open();
  for (let i = 1; i <= 60; i++) await old.expectPubrec(i);
  for (let i = 1; i <= 60; i++) await old.pubrel(i);
  for (let i = 1; i <= 60; i++) await taken(reader, "t", `${i}`);
});

/** Completes the exchange of packet 1, which publishes `payload` and nothing else. */
async function completes(house: House, client: WireClient, payload: string): Promise<void> {
  using reader = await house.client();
  await subscribed(reader, "t", 0);
  await client.expectPubrec(1);
  await client.pubrel(1);
  await client.expectPubcomp(1);
  await taken(reader, "t", payload);
  await nothingMore(reader);
}

for (const [cleanStart, payload] of [[true, "new"], [false, "old"], [false, "new"]] as const) {
  overBoth(
    `a client comes back, clean start ${cleanStart}, with the ${payload} payload while its hold is being stored`,
    {},
    async (house) => {
      using old = (await durable(house, "a")).client;
      const gate = house.faults.hold("submit");
      await old.publish({ topic: "t", payload: "old", qos: 2 });
      await read(house, 1);
      using next = (await durable(house, "a", { cleanStart })).client;
      await next.publish({ topic: "t", payload, qos: 2 });
      await next.expectSilence(50);
      gate.open();
      await completes(house, next, payload);
    },
  );
}

overBoth(
  "the packet identifier of a hold that has just expired may be used again",
  {},
  async (house) => {
    using client = await house.client();
    await client.publish({ topic: "t", payload: "old", qos: 2 });
    await client.expectPubrec(1);
    const gate = house.faults.hold("log.abandonHold");
    await house.time.leap(300_000);
    await client.publish({ topic: "t", payload: "new", qos: 2 });
    await read(house, 2);
    gate.open();
    await completes(house, client, "new");
  },
);

overBoth("the time in which a client is not read does not count for its Keep Alive", {
  limits: "publish_bytes: 100",
}, async (house) => {
  using client = await house.client({ keepAlive: 1 });
  await published(client, "t", "x".repeat(1_000));
  await burst(client, 1, 1);
  await read(house, 2);
  await house.time.pass(9_500);
  await client.expectPuback(1);
}, ["memory"]);
