import assert from "node:assert/strict";
import {
  left,
  nothingMore,
  published,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { House, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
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

/** Runs a statement on the file of a stopped broker. */
async function query(house: House, sql: string) {
  await house.stop();
  const database = openDatabase(house.database);
  try {
    return database.prepare(sql).all();
  } finally {
    database.close();
  }
}

for (const [defaults, ofReturned] of [[undefined, 100], [2027, 0]] as const) {
  Deno.test(`D11.46 a fleet is placed with one note, with defaults: ${defaults}`, async () => {
    await using house = await House.open({ defaults, channels: OTHER });
    const notes = async () =>
      (await query(house, "SELECT 1 FROM latest_values WHERE channel = '$saguin/readers'")).length;
    const fleet = Array.from({ length: 110 }, (_, i) => `valve${i}`);
    await Promise.all(fleet.map((id) => subscribeAndLeave(house, id, "barn/#")));
    house.change({ channels: withMeter() });
    await house.restart();
    // The other note has the filters.
    assert.equal(await notes(), 2);
    await house.restart(1_000);
    await publish(house, ["barn/meter/power", "1"]);
    await Promise.all(fleet.map(async (id) => {
      const { client } = await connect(house, id);
      await client.expectPublish(undefined, "1");
      await left(client);
    }));
    assert.equal(await notes(), 2 + ofReturned);
  });
}

Deno.test("D11.46 a position that was not stored is made up for at the offset of the change", async () => {
  await using house = await broughtBack();
  await publish(house, ["barn/meter/power", "new"]);
  await query(house, "DELETE FROM positions WHERE channel = 'meter'");
  await house.restart(1_000);
  using back = await connect(house, "valve");
  await publish(house, ["barn/meter/power", "last"]);
  assert.deepEqual((await takenAll(back.client, 3)).map(text).sort(), ["last", "new", "open"]);
});

Deno.test("D11.46 a session that left by an unset clock keeps its placement", async () => {
  await using house = await House.open({ channels: OTHER });
  await subscribeAndLeave(house, "valve", "barn/#");
  await publish(house, ["barn/valve", "open"]);
  await query(house, "UPDATE sessions SET away_since = 5000000000");
  house.change({ channels: withMeter() });
  await house.restart(1_000);
  await publish(house, ["barn/meter/power", "1"]);
  await house.restart(1_000);
  await outlastsRetention(house);
});

Deno.test("D11.46 a placement follows a clock that is set forward", async () => {
  await using house = await broughtBack();
  const by = 60_000_000_000n;
  house.broker.channelChanges.followStep({ by });
  await query(house, `UPDATE sessions SET away_since = away_since + ${by}`);
  await house.restart(60_000);
  await outlastsRetention(house);
});

for (const isUpgrade of [false, true]) {
  const start = isUpgrade ? "an upgrade" : "a restart";
  Deno.test(`D11.46 ${start} is no change for a channel that keeps nothing over it`, async () => {
    await using house = await House.open({
      otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
      channels: OTHER,
    });
    await subscribeAndLeave(house, "placed", "barn/#");
    house.change({ channels: withMeter().replace("1h", "1h, storage: ram") });
    await house.restart();
    await house.time.pass(1_000);
    await subscribeAndLeave(house, "reader", "barn/#");
    if (isUpgrade) {
      await query(house, "DELETE FROM latest_values WHERE channel = '$saguin/readers'");
    }
    await house.restart(1_000);
    await publish(house, ["barn/meter/power", "deleted"]);
    await house.time.leap(70 * 60_000);
    await until("retention", async () => {
      await house.time.pass(1_000);
      return house.providers.get("ram")!.append("meter").floor() === 2;
    });
    using reader = await connect(house, "reader", { level: 4 });
    assert.equal(reader.present, false);
    using placed = await connect(house, "placed", { level: 4 });
    assert.equal(placed.present, !isUpgrade);
  });
}
