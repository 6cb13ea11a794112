/** The deletions of a `latest` channel that a durable reader gets when it returns. */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  left,
  nothingMore,
  published,
  readerOn,
  takenAll,
} from "../../support/clients.ts";
import { written } from "../../support/groups.ts";
import { House, overBoth, testsWith, text } from "../../support/house.ts";
import type { WireClient } from "../../support/wire.ts";

const DAY = 86_400_000;
const CONFIG = { snapshots: true, channels: "badges: {type: latest, retention_period: none}" };
const test = testsWith(CONFIG);
const FOR_A_MONTH = { expiry: 30 * 86_400, keepAlive: 0 };

async function gets(client: WireClient, ...values: string[]): Promise<void> {
  const got = await takenAll(client, values.length);
  assert.deepEqual(got.map((each) => `${each.topic.slice(7)}=${text(each)}`).sort(), values);
  await nothingMore(client);
}

/** The door knows the badges 17 and 18. Badge 16 was deleted before it came. */
async function doorOf(house: House, options = {}): Promise<WireClient> {
  await written(house, "badges/16", "admit", "");
  for (const badge of [17, 18]) await written(house, `badges/${badge}`, "admit");
  const door = await durableOn(house, "door", "badges/#", { ...FOR_A_MONTH, ...options });
  await gets(door, "17=admit", "18=admit");
  return door;
}

async function leaves(house: House, door: WireClient): Promise<void> {
  await left(door);
  await house.away("door");
}

const back = async (house: House, options = {}) =>
  (await durable(house, "door", { ...FOR_A_MONTH, ...options })).client;

async function swept(house: House, afterMs: number): Promise<void> {
  await house.time.leap(afterMs);
  await house.broker.routes.channel("badges")!.sweep(house.time.wall());
}

const marker = (house: House, badge: number) =>
  house.broker.routes.channel("badges")!.store.get(`badges/${badge}`);

for (const level of [4, 5] as const) {
  for (const qos of [0, 1, 2]) {
    test(`D13.19 a reader gets a deletion of ten days ago once (level ${level}, QoS ${qos})`, async (house) => {
      await leaves(house, await doorOf(house, { level, qos }));
      await written(house, "badges/17", "");
      await swept(house, 10 * DAY);
      assert.equal(await marker(house, 16), undefined);
      const state = qos === 0 ? ["18=admit"] : [];
      const door = await back(house, { level });
      await gets(door, "17=", ...state);
      await leaves(house, door);
      using again = await back(house, { level });
      await gets(again, ...state);
      await swept(house, DAY);
      assert.equal(await marker(house, 17), undefined);
    });
  }
}

test("D13.19 restarts keep what the reader has missed, and add no earlier deletion", async (house) => {
  await leaves(house, await doorOf(house));
  await house.restart();
  await written(house, "badges/17", "");
  await house.restart();
  const door = await back(house);
  await gets(door, "17=", "18=admit");
  await leaves(house, door);
  await written(house, "badges/18", "");
  await house.restart(10 * DAY);
  await house.restart(10 * DAY);
  using again = await back(house);
  await gets(again, "18=");
});

test("a deletion that was in flight at a stop comes again", async (house) => {
  using door = await doorOf(house);
  await written(house, "badges/17", "");
  await door.expectPublish("badges/17");
  await house.restart(2 * DAY);
  using again = await back(house);
  await gets(again, "17=", "18=admit");
});

overBoth(
  "a reader that was connected at a kill gets the deletions since",
  CONFIG,
  async (house) => {
    using _door = await doorOf(house);
    await using next = await house.killed();
    await written(next, "badges/17", "");
    await next.restart(10 * DAY);
    using door = await back(next);
    await gets(door, "16=", "17=", "18=admit");
  },
  ["sqlite"],
);

test("a SUBSCRIBE in the middle of the resume loses no deletion, and a new reader gets none", async (house) => {
  await leaves(house, await doorOf(house));
  for (const badge of [17, 18]) await written(house, `badges/${badge}`, "");
  using door = await back(house, { properties: { receiveMaximum: 1 } });
  const first = await door.expectPublish("badges/17");
  await door.subscribe({ subscriptions: [{ filter: "badges/#", qos: 1 }] });
  await door.expectSuback(1, [1]);
  await door.puback(first.packetId);
  await gets(door, "17=", "18=");
  using newcomer = await readerOn(house, "new", "badges/#");
  await nothingMore(newcomer);
});

test("a deletion outlives its Message Expiry Interval, but not the reader's session", async (house) => {
  await leaves(house, await doorOf(house));
  {
    using writer = await house.client({ clientId: "" });
    await published(writer, "badges/17", "", { properties: { messageExpiry: 1 } });
  }
  await swept(house, 2 * DAY);
  const door = await back(house);
  await gets(door, "17=");
  await leaves(house, door);
  await written(house, "badges/18", "");
  await left(await house.client({ clientId: "door" }));
  await swept(house, 2 * DAY);
  assert.equal(await marker(house, 18), undefined);
});

Deno.test("beyond a sixteenth of max_bytes the oldest deletions go, and raise a problem", async () => {
  await using house = await House.open({
    ...CONFIG,
    provider: "memory",
    providerKeys: "max_bytes: 8MiB",
  });
  await leaves(house, await durableOn(house, "door", "badges/#", FOR_A_MONTH));
  const name = (badge: number) => `${badge}`.padStart(1_000, "0");
  for (let badge = 0; badge < 300; badge++) {
    await written(house, `badges/${name(badge)}`, "admit", "");
  }
  await swept(house, 2 * DAY);
  const kept = house.broker.routes.channel("badges")!.store.size();
  assert.equal(kept, Math.floor(512 * 1024 / (160 + 2 * 1_007)));
  const [problem] = house.broker.context.subscriberLosses.problems();
  assert.match(problem.text, new RegExp(`${300 - kept} messages to the limit on the deletions`));
  using door = await back(house);
  await gets(door, ...Array.from({ length: kept }, (_, i) => `${name(300 - kept + i)}=`));
});
