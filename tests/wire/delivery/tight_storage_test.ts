/** What borrowed room and restored backlogs give up when storage is tight, and what the alert blames. */
import assert from "node:assert/strict";
import { memory } from "../../../src/platform/memory/account.ts";
import { subscribed } from "../../support/clients.ts";
import { House, overBoth, testsWith } from "../../support/house.ts";
import { absent, kept, lagging, PICTURE, send } from "../../support/waiting_readers.ts";

const BOUNDED = {
  snapshots: true,
  providerKeys: "max_bytes: 12MiB",
  limits: "max_message_size: 64KiB",
  channels: "log: {type: append}",
};
const test = testsWith(BOUNDED, ["memory"]);
const UNBORROWED = { ...BOUNDED, limits: `${BOUNDED.limits}\nborrow_queue_room: false` };
const SHARE = "$share/g/x";

/** The causes that `subscriber_loss` names, without their numbers. */
function causes(house: House): string[] {
  return [...house.broker.context.subscriberLosses.problems()]
    .flatMap(({ text }) => text.split("So far: ")[1].split("; "))
    .map((words) => words.replace(/^\d+ messages? to /, ""));
}

const OF_MEMORY = ["a lack of memory (limits.memory)"];

test("D8.70 a reader that is back keeps its restored backlog on tight storage", async (house) => {
  using _reader = await lagging(house, "x");
  await send(house, "x", 200);
  await house.restart();
  const properties = { sessionExpiry: 60, receiveMaximum: 1 };
  using _back = await house.client({ clientId: "x", cleanStart: false, properties });
  await send(house, "log/x", 40);
  assert.equal(await kept(house, "x", 200), 200);
});

overBoth(
  "a restored queue that has caught up gets no burst buffer while its reader is away",
  UNBORROWED,
  async (house) => {
    using _reader = await lagging(house, "x");
    await send(house, "x", 40);
    await house.restart();
    await kept(house, "x", 40);
    await house.away("x");
    await send(house, "x", 30, PICTURE, 40);
    assert.ok(await kept(house, "x", 70) < 30);
  },
  ["memory"],
);

overBoth("a restored backlog stays whole when another queue overfills the burst buffer", {
  ...BOUNDED,
  limits: `${BOUNDED.limits}\nburst_bytes: 5MiB`,
}, async (house) => {
  using _reader = await lagging(house, "x");
  await send(house, "x", 100);
  await house.restart();
  await send(house, "x", 1, PICTURE, 100);
  using other = await house.client({ keepAlive: 0, properties: { receiveMaximum: 1 } });
  await subscribed(other, "other");
  await send(house, "other", 130);
  assert.equal(await kept(house, "x", 101), 101);
}, ["memory"]);

test("a stop that disconnects a reader does not cut its restored backlog", async (house) => {
  using _reader = await lagging(house, "x");
  await send(house, "x", 200);
  await house.restart();
  const properties = { sessionExpiry: 60, receiveMaximum: 1 };
  using _back = await house.client({ clientId: "x", cleanStart: false, properties });
  await send(house, "log/x", 40);
  await house.broker.stopSessions();
  await house.away("x");
  await new Promise((settled) =>
    house.providers.get("store").submit({ rows: [], bytes: 0, settled })
  );
  await house.settled();
  assert.deepEqual(causes(house), []);
});

for (const filter of ["x", SHARE]) {
  Deno.test(`D8.72 ${filter} gives a disk what it lacks once, and the alert blames the disk`, async () => {
    await using house = await House.open();
    await absent(house, "x", filter);
    await send(house, "x", 60);
    const lacks = [5 * PICTURE];
    Object.defineProperty(house.providers.get("store"), "diskRoom", {
      value: {
        free: 0,
        get lacking() {
          return lacks.pop() ?? 0;
        },
      },
    });
    await house.time.pass(3_000);
    assert.deepEqual(causes(house), ["a lack of disk space"]);
    assert.equal(await kept(house, "x", 60), 53);
  });
}

/** Opens a broker whose disk always has so much free that queues may borrow 2 MB of it. */
async function onSmallDisk(): Promise<House> {
  const house = await House.open();
  const value = { free: 8_000_000, lacking: 0 };
  Object.defineProperty(house.providers.get("store"), "diskRoom", { value });
  return house;
}

Deno.test("D8.72 at a quarter of the disk, the largest borrower makes way for the next", async () => {
  await using house = await onSmallDisk();
  for (const reader of ["old", "y"]) await absent(house, reader);
  await send(house, "old", 100);
  await send(house, "y", 35);
  assert.equal(await kept(house, "y", 35), 35);
  const count = await kept(house, "old", 100);
  assert.ok(count > 40 && count < 50, `${count} are kept`);
});

Deno.test("D8.72 a burst that becomes a loan gets no more of the disk", async () => {
  await using house = await onSmallDisk();
  const reader = await lagging(house, "x");
  await send(house, "x", 150);
  reader.close();
  await house.away("x");
  await house.time.pass(11_000);
  const count = await kept(house, "x", 150);
  assert.ok(count > 55 && count < 65, `${count} are kept`);
});

Deno.test("D8.72 a message that several queues hold counts once on the disk", async () => {
  await using house = await onSmallDisk();
  for (const reader of ["a", "b", "c", "d"]) await absent(house, reader, "x");
  await send(house, "x", 38);
  assert.equal(await kept(house, "a", 38), 38);
});

Deno.test("the alert blames the memory for a small budget and a shortage, and the queue for 16 MiB", async () => {
  for (
    const [limit, count, slowing, expected] of [
      ["32MiB", 110, false, OF_MEMORY],
      ["32MiB", 60, true, OF_MEMORY],
      ["1GiB", 340, false, ["a full queue (session_queue_bytes)"]],
    ]
  ) {
    await using house = await House.open({
      provider: "memory",
      limits: `memory: ${limit}`,
    });
    await absent(house, "x");
    await send(house, "x", count);
    Object.defineProperty(memory, "slowing", { value: slowing, configurable: true });
    await house.time.pass(2_000).finally(() => delete memory.slowing);
    assert.deepEqual(causes(house), expected);
  }
});
