/** A large retained payload is stored once for all persistent sessions that wait for it. */
import assert from "node:assert/strict";
import { BROADCAST_LOG } from "../../../src/storage/contract.ts";
import {
  durable,
  durableOn,
  left,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, overBoth, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const FIRMWARE = Array.from({ length: 20_000 }, (_, n) => n).join();

function logBytes(house: House): number {
  return house.providers.values().next().value!.append(BROADCAST_LOG).bytes();
}

/** Lets a device subscribe, receive the firmware and leave without an acknowledgement. */
async function interrupted(house: House, device: string, qos: number): Promise<void> {
  const client = await durableOn(house, device, "firmware", { qos });
  assert.ok(text(await client.expectPublish("firmware")) === FIRMWARE);
  await left(client);
  await house.away(device);
}

async function resumed(house: House, device: string): Promise<void> {
  const { client } = await durable(house, device);
  const got = await taken(client, "firmware");
  assert.ok(got.retain && text(got) === FIRMWARE);
  await left(client);
}

overBoth(
  "D17.16 sessions share a retained payload, which outlives its value and a restart",
  { snapshots: true },
  async (house) => {
    using publisher = await house.client();
    await publishedTwice(publisher, "firmware", FIRMWARE, { retain: true });
    for (const [device, qos] of [["a", 1], ["b", 2], ["c", 1]] as const) {
      await interrupted(
        house,
        device,
        qos,
      );
    }
    assert.ok(logBytes(house) < 1.1 * FIRMWARE.length, `${logBytes(house)} bytes are stored`);
    await published(publisher, "firmware", "", { retain: true, qos: 0 });
    await resumed(house, "a");
    await house.restart();
    await resumed(house, "b");
    await house.restart();
    await resumed(house, "c");
    await until("the log to be empty", async () => {
      await house.time.pass(1_000);
      return logBytes(house) === 0;
    });
  },
);

overBoth("D17.16 a full provider keeps the shared payload of a QoS 2 delivery in flight", {
  snapshots: true,
  providerKeys: "max_bytes: 2MiB",
  limits: "max_message_size: 128KiB",
}, async (house) => {
  using publisher = await house.client();
  await publishedTwice(publisher, "firmware", FIRMWARE, { retain: true });
  await interrupted(house, "device", 2);
  for (const name of ["0", "1", "2"]) {
    const client = await durableOn(house, name, `news/${name}`);
    await left(client);
  }
  for (let n = 0; n < 24; n++) await published(publisher, `news/${n % 3}`, FIRMWARE);
  assert.ok(house.broker.context.counters.deliveriesEvicted > 0);
  await house.restart();
  await resumed(house, "device");
});

overBoth("D17.16 a delivery whose shared payload is gone frees its window at the next start", {
  snapshots: true,
}, async (house) => {
  const narrow = { properties: { receiveMaximum: 1 } };
  {
    using publisher = await house.client();
    await published(publisher, "first", "1", { retain: true });
    await published(publisher, "firmware", FIRMWARE, { retain: true });
    const { client } = await durable(house, "device", narrow);
    // The lost delivery gets another packet identifier than the first one after the start.
    await subscribed(client, "first", 2);
    await taken(client, "first");
    await subscribed(client, "firmware");
    await client.expectPublish("firmware");
    await left(client);
    await house.away("device");
  }
  const log = house.providers.values().next().value!.append(BROADCAST_LOG);
  await log.removeMany([log.next() - 2]);
  await house.restart();
  using publisher = await house.client();
  await publishedTwice(publisher, "first", "2");
  const { client } = await durable(house, "device", narrow);
  await taken(client, "first", "2");
  await left(client);
});
