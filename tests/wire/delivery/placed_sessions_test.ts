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
import { connect, subscribeAndLeave } from "./passed_sessions.ts";
import { checkPlacements, OTHER, withMeter } from "./placed_sessions.ts";

Deno.test("D11.46 an absent subscriber gets a channel's new records, and keeps its session, on SQLite", (test) =>
  checkPlacements(test, () => ({})));

async function publish(house: House, ...messages: (readonly [string, string])[]): Promise<void> {
  using writer = await house.client();
  for (const [topic, payload] of messages) await published(writer, topic, payload);
}

/** Returns a broker whose next start brings the channel back to an absent device. */
async function beforeReturn(options = {}): Promise<House> {
  const house = await House.open({ ...options, channels: withMeter() });
  await publish(house, ["barn/meter/power", "old"]);
  house.change({ channels: OTHER });
  await house.restart();
  const { client } = await connect(house, "valve");
  await subscribed(client, "barn/#", 2);
  await left(client);
  await publish(house, ["barn/valve", "open"]);
  house.change({ channels: withMeter() });
  return house;
}

async function broughtBack(options = {}): Promise<House> {
  const house = await beforeReturn(options);
  await house.restart();
  return house;
}

/** The device must get exactly what was published since the change, and what its session had. */
async function getsNewRecord(house: House): Promise<void> {
  using back = await connect(house, "valve");
  assert.deepEqual((await takenAll(back.client, 2)).map(text).sort(), ["new", "open"]);
  await nothingMore(back.client);
}

Deno.test("D11.46 snapshots keep the placement", async () => {
  await using house = await broughtBack({ provider: "memory", snapshots: true });
  await publish(house, ["barn/meter/power", "new"]);
  await house.providers.get("store")!.append("meter").dropPosition("mqtt:valve", "answering");
  await house.restart(1_000);
  await getsNewRecord(house);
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

/** Runs a statement on the file of a stopped broker. */
async function query(house: House, sql: string) {
  await house.stop();
  using database = openDatabase(house.database);
  return database.prepare(sql).all();
}

const NOTES = "SELECT 1 FROM latest_values WHERE channel = '$saguin/readers'";
const LOSE_POSITIONS = "DELETE FROM positions WHERE channel = 'meter'";

Deno.test("D11.46 a fleet is placed with one note, which goes once all have returned", async () => {
  await using house = await House.open({ channels: OTHER });
  const fleet = Array.from({ length: 20 }, (_, i) => `valve${i}`);
  await Promise.all(fleet.map((id) => subscribeAndLeave(house, id, "barn/#")));
  house.change({ channels: withMeter() });
  await house.restart();
  await publish(house, ["barn/meter/power", "1"]);
  await query(house, LOSE_POSITIONS);
  assert.equal(house.rows(NOTES).length, 1);
  await house.restart(1_000);
  await Promise.all(fleet.map(async (id) => {
    const { client } = await connect(house, id);
    await taken(client, "barn/meter/power", "1");
    await left(client);
  }));
  await house.restart();
  assert.deepEqual(house.rows(NOTES), []);
});

Deno.test("D11.46 a position that was not stored is made up for at the offset of the change", async () => {
  await using house = await broughtBack();
  await publish(house, ["barn/meter/power", "new"]);
  await query(house, "DELETE FROM positions WHERE channel = 'meter'");
  await house.restart(1_000);
  using back = await connect(house, "valve");
  await publish(house, ["barn/meter/power", "last"]);
  assert.deepEqual((await takenAll(back.client, 3)).map(text).sort(), ["last", "new", "open"]);
});

Deno.test("D11.46 positions that storage refuses at two starts are made up for after a kill", async () => {
  await using house = await beforeReturn();
  await query(
    house,
    `CREATE TRIGGER refuse BEFORE INSERT ON positions WHEN NEW.channel = 'meter'
     BEGIN SELECT RAISE(ABORT, 'a test refuses the position'); END`,
  );
  await house.restart();
  await publish(house, ["barn/meter/power", "new"]);
  await using second = await house.killed(1_000);
  assert.deepEqual(second.rows("SELECT 1 FROM positions WHERE channel = 'meter'"), []);
  await using third = await second.killed(1_000);
  await query(third, "DROP TRIGGER refuse");
  await third.restart();
  await getsNewRecord(third);
});

Deno.test("D11.46 an earlier change gives no old record to a session that subscribed after it", async () => {
  await using house = await broughtBack();
  await publish(house, ["barn/meter/power", "new"]);
  house.change({ channels: OTHER });
  await house.restart(1_000);
  await subscribeAndLeave(house, "later", "barn/meter/#");
  house.change({ channels: withMeter() });
  await house.restart();
  await publish(house, ["barn/meter/power", "last"]);
  await query(house, LOSE_POSITIONS);
  await house.restart(1_000);
  using later = await connect(house, "later");
  await taken(later.client, "barn/meter/power", "last");
  await nothingMore(later.client);
  using valve = await connect(house, "valve");
  assert.deepEqual((await takenAll(valve.client, 3)).map(text).sort(), ["last", "new", "open"]);
});

Deno.test("D11.46 an earlier change gives no old record to a subscriber of other topics", async () => {
  await using house = await House.open({ channels: OTHER });
  await subscribeAndLeave(house, "gas", "barn/meter/gas");
  await subscribeAndLeave(house, "power", "barn/meter/power");
  house.change({ channels: withMeter("barn/meter/gas") });
  await house.restart();
  await publish(house, ["barn/meter/gas", "1"]);
  house.change({ channels: withMeter() });
  await house.restart(1_000);
  assert.deepEqual(
    house.rows("SELECT reader, offset FROM positions WHERE channel = 'meter' ORDER BY reader"),
    [{ reader: "mqtt:gas", offset: 1 }, { reader: "mqtt:power", offset: 2 }],
  );
});

Deno.test("D11.46 a session that left by an unset clock keeps its placement", async () => {
  await using house = await beforeReturn();
  await query(house, "UPDATE sessions SET away_since = 5000000000");
  await house.restart(1_000);
  await publish(house, ["barn/meter/power", "new"]);
  await query(house, LOSE_POSITIONS);
  await house.restart(1_000);
  await getsNewRecord(house);
});

Deno.test("D11.46 a placement by an unset clock holds once the clock is set", async () => {
  await using house = await beforeReturn();
  await query(house, "UPDATE sessions SET away_since = 5000000000");
  house.time.wall = () => 5_000_000_000n;
  await house.restart();
  await publish(house, ["barn/meter/power", "new"]);
  await query(house, LOSE_POSITIONS);
  delete house.time.wall;
  await query(house, `UPDATE sessions SET away_since = ${house.time.wall()}`);
  await house.restart(1_000);
  await getsNewRecord(house);
});

Deno.test("D11.46 a placement follows a clock that is set forward", async () => {
  await using house = await broughtBack();
  await publish(house, ["barn/meter/power", "new"]);
  const by = 60_000_000_000n;
  house.broker.placements.followStep({ by });
  await query(house, `UPDATE sessions SET away_since = away_since + ${by}`);
  await query(house, LOSE_POSITIONS);
  await house.restart(60_000);
  await getsNewRecord(house);
});

Deno.test("D11.46 a placement beyond the end of a channel that has lost its records skips no new one", async () => {
  await using house = await House.open({
    otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
    channels: withMeter(),
  });
  await publish(house, ["barn/meter/power", "old"]);
  house.change({ channels: OTHER });
  await house.restart();
  await subscribeAndLeave(house, "valve", "barn/#");
  await publish(house, ["barn/valve", "open"]);
  house.change({ channels: withMeter() });
  await house.restart();
  house.change({ channels: withMeter().replace("1h", "1h, storage: ram") });
  await house.restart(1_000);
  await publish(house, ["barn/meter/power", "new"]);
  await getsNewRecord(house);
});
