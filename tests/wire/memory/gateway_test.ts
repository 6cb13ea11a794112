/** The memory of a gateway with default settings, through the loads that every gateway meets. */
import assert from "node:assert/strict";
import { BenchClient } from "../../../bench/support/client.ts";
import { load } from "../../../bench/support/brokers.ts";
import { Fleet } from "../../../bench/support/fleet.ts";
import { subscribePacket } from "../../../bench/support/packets.ts";
import { forEach } from "../../../bench/support/traffic.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { peakMib } from "./loads.ts";

const [DEVICES, RECORDS] = [2_000, 1_000_000];
const PUBLISH = 3;

async function replay(port: number): Promise<void> {
  const reader = await BenchClient.open(port, { level: 4, clientId: "reader", expiry: 1 });
  await reader.write(subscribePacket(4, "history/#", 1));
  const acknowledgements: number[] = [];
  let records = 0;
  await reader.run((first, bytes, at) => {
    if (first >> 4 !== PUBLISH) return;
    const id = at + 2 + bytes[at + 1];
    acknowledgements.push(0x40, 2, bytes[id], bytes[id + 1]);
    records++;
  }, async () => {
    await reader.write(Uint8Array.from(acknowledgements.splice(0)));
    if (records >= RECORDS) reader.close();
  });
}

Deno.test("the ordinary load, a reconnect of 2,000 devices and a replay of a million records fit in 256 MiB", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { logLevel: "warn", channels: "history: {type: append}" })
  );
  const history = { topic: "history/1", connections: 8, window: 64, level: 4, payload: 57 };
  for (let stored = 0; stored < RECORDS;) {
    const options = { ...history, warmup: 0, measure: 2_000 };
    stored += (await load<{ acknowledged: number }>(
      { name: "saguin", port: broker.port },
      "load.ts",
      options,
    ))
      .acknowledged;
  }
  await broker.stop();
  await broker.startAgain();

  using fleet = await Fleet.connect(broker.port);
  let loaded = true;
  const ordinary = (async () => {
    while (loaded) await fleet.publish(50, 50);
  })();
  const devices: BenchClient[] = [];
  const connectAll = () =>
    forEach(0, DEVICES, async (i) => {
      devices[i] = await BenchClient.open(broker.port, {
        level: 4,
        clientId: `meter-${i}`,
        expiry: 1,
      });
      await devices[i].write(subscribePacket(4, `orders/${i}`, 1));
    });
  try {
    await connectAll();
    for (const device of devices) device.close();
    await Promise.all([connectAll(), replay(broker.port)]);
  } finally {
    loaded = false;
    await ordinary;
    for (const device of devices) device.close();
  }
  const peak = peakMib(broker.pid);
  console.log(`gateway: ${Math.floor(peak)} MiB at most`);
  assert.ok(peak < 256, `${peak} MiB`);
});
