import assert from "node:assert/strict";
import { left, nothingMore, published, subscribed, taken } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { connect, expire, subscribeAndLeave } from "./passed_sessions.ts";
import { checkEndOfPlacement, checkPlacements, OTHER, withMeter } from "./placed_sessions.ts";

const RULE = "D11.46 an absent subscriber gets a channel's new records, and keeps its session";
const SOME = ["a restart brings it back", "a restart widens it for one of its former readers"];

Deno.test(`${RULE}, on SQLite`, (test) => checkPlacements(test, () => ({})));

Deno.test(`${RULE}, with defaults: 2027`, (test) =>
  checkPlacements(test, () => ({ defaults: 2027 }), SOME));

Deno.test("D11.46 a placed session is like any other once it has caught up", () =>
  checkEndOfPlacement({}));

async function publish(house: House, ...messages: (readonly [string, string])[]): Promise<void> {
  using writer = await house.client();
  for (const [topic, payload] of messages) await published(writer, topic, payload);
}

/** Returns a broker whose start has just brought the channel back to an absent device. */
async function broughtBack(options = {}): Promise<House> {
  const house = await House.open({ ...options, channels: withMeter() });
  await publish(house, ["barn/meter/power", "old"]);
  house.change({ channels: OTHER });
  await house.restart();
  const { client } = await connect(house, "valve");
  await subscribed(client, "barn/#", 2);
  await left(client);
  await publish(house, ["barn/valve", "open"]);
  house.change({ channels: withMeter() });
  await house.restart();
  return house;
}

async function outlastsRetention(house: House): Promise<void> {
  await publish(house, ["barn/meter/power", "deleted"]);
  await expire(house, 70, { meter: 3 });
  await house.restart();
  using back = await connect(house, "valve");
  assert.deepEqual([back.present, back.gaps], [true, ["meter"]]);
  await taken(back.client, "barn/valve", "open");
  await nothingMore(back.client);
}

Deno.test("D11.46 a kill right after the start keeps the placement", async () => {
  await using house = await broughtBack();
  await using after = await house.killed();
  await outlastsRetention(after);
});

Deno.test("D11.46 snapshots keep the placement", async () => {
  await using house = await broughtBack({ provider: "memory", snapshots: true });
  await outlastsRetention(house);
});

Deno.test("D11.46 a Will that the start publishes reaches the placed subscriber", async () => {
  await using house = await House.open({ channels: OTHER });
  await subscribeAndLeave(house, "valve", "barn/#");
  const meter = await house.client({
    clientId: "meter",
    properties: { sessionExpiry: 600 },
    will: { topic: "barn/meter/state", payload: "gone", qos: 1, properties: { willDelay: 60 } },
  });
  meter.close();
  await house.away("meter");
  house.change({ channels: withMeter() });
  await house.restart(120_000);
  using back = await connect(house, "valve");
  await taken(back.client, "barn/meter/state", "gone");
});

Deno.test("D11.46 a deleted QoS 2 record in flight does not end a placed session", async () => {
  await using house = await House.open({ channels: OTHER });
  using device = await connect(house, "valve");
  await subscribed(device.client, "barn/#", 2);
  await left(device.client);
  house.change({ channels: withMeter().replace("1h", "1h, upgrade_qos: true") });
  await house.restart();
  await publish(house, ["barn/meter/power", "1"]);
  using brief = await connect(house, "valve");
  const { packetId } = await brief.client.expectPublish(undefined, "1");
  await left(brief.client);
  await expire(house, 70, { meter: 2 });
  await house.restart();
  using back = await connect(house, "valve");
  assert.deepEqual([back.present, back.gaps], [true, ["meter"]]);
  await back.client.expectPubrel(packetId);
});
