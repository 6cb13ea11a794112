/** Queues that grow beyond `session_queue_bytes` with `borrow_queue_room`. */
import assert from "node:assert/strict";
import { memory } from "../../../src/platform/memory/account.ts";
import {
  durable,
  durableOn,
  left,
  nothingMore,
  subscribed,
  takenAll,
} from "../../support/clients.ts";
import { House, text } from "../../support/house.ts";
import { publishNumbered } from "../../support/numbered.ts";

const MIB = 1024 * 1024;
/** Twenty of these fit into 1 MiB. */
const PICTURE = 50_000;

async function absent(house: House, id: string, filter = id): Promise<void> {
  const client = await durableOn(house, id, filter);
  await left(client);
  await house.away(id);
}

async function send(house: House, topic: string, count: number, bytes = PICTURE, first = 0) {
  using writer = await house.client();
  await publishNumbered(writer, topic, count, bytes, first);
}

/** The client returns, and gets exactly the messages from `first` up to `end`. */
async function gets(house: House, id: string, first: number, end: number): Promise<void> {
  using client = (await durable(house, id)).client;
  const numbers = (await takenAll(client, end - first)).map((packet) => Number(text(packet)));
  assert.deepEqual(numbers, Array.from({ length: end - first }, (_, n) => first + n));
  await nothingMore(client);
}

const borrowed = (house: House) => house.broker.context.bursts.room.queueBytes;
const dropped = (house: House) => house.counters.sessionDeliveriesDropped.get("session_queue_full");

Deno.test("an absent session and share keep the newest 16 MiB, and return the room", async () => {
  await using house = await House.open({ provider: "memory" });
  await absent(house, "x");
  await absent(house, "member", "$share/g/x");
  await send(house, "x", 400);
  for (const id of ["x", "member"]) await gets(house, id, 65, 400);
  assert.deepEqual([dropped(house), house.counters.sharesDropped.get("backlog_full")], [65, 65]);
  assert.equal(borrowed(house), 0);
});

Deno.test("nothing is borrowed with a written limit, or with borrow_queue_room: false", async () => {
  for (const limits of ["session_queue_bytes: 1MiB", "borrow_queue_room: false"]) {
    await using house = await House.open({ limits, provider: "memory" });
    await absent(house, "x");
    await send(house, "x", 30);
    await gets(house, "x", 10, 30);
  }
});

Deno.test("a stalled reader's burst moves into borrowed room", async () => {
  await using house = await House.open({ provider: "memory" });
  for (const [n, filter] of ["x0", "x1", "$share/g/x2", "$share/g/x3"].entries()) {
    using client = (await durable(house, filter, {
      expiry: n % 2 * 60,
      keepAlive: 0,
      properties: { receiveMaximum: 1 },
    })).client;
    await subscribed(client, filter);
    await send(house, `x${n}`, 40);
    assert.equal(borrowed(house), 0);
    await house.time.pass(25_000);
    assert.equal(house.broker.context.bursts.bytes, 0);
    assert.ok(borrowed(house) > 0);
    await takenAll(client, 40);
    assert.equal(borrowed(house), 0);
  }
});

Deno.test("the largest borrower loses first, and an ended session returns its room", async () => {
  await using house = await House.open({ provider: "memory", limits: "memory: 32MiB" });
  for (const id of ["large", "early", "late"]) await absent(house, id);
  await send(house, "early", 40);
  await send(house, "large", 150);
  await send(house, "late", 40);
  assert.ok(borrowed(house) > 3.5 * MIB && borrowed(house) <= 4 * MIB);
  for (const id of ["early", "late"]) await gets(house, id, 0, 40);
  using _clean = await house.client({ clientId: "large" });
  assert.equal(borrowed(house), 0);
});

Deno.test("abandoned queues that grow after each of many restarts cost no other a message", async () => {
  await using house = await House.open({ providerKeys: "max_bytes: 16MiB" });
  for (const id of ["valve", "a"]) await absent(house, id);
  await absent(house, "member", "$share/g/b");
  await house.time.pass(1_000);
  await send(house, "valve", 10, 10);
  for (let round = 0; round < 5; round++) {
    for (const topic of ["a", "b"]) await send(house, topic, 40);
    await house.restart();
  }
  await gets(house, "valve", 0, 10);
});

for (const filter of ["x", "$share/g/x"]) {
  Deno.test(`a restored burst of ${filter} that just fits the budget outlasts other traffic`, async () => {
    await using house = await House.open({
      providerKeys: "max_bytes: 16MiB",
      channels: "log: {type: append}",
    });
    using lagging = (await durable(house, "x", { properties: { receiveMaximum: 1 } })).client;
    await subscribed(lagging, filter);
    await send(house, "x", 75);
    await house.restart();
    await send(house, "log/x", 40);
    assert.deepEqual([dropped(house), house.counters.sharesDropped.get("backlog_full")], [0, 0]);
    await gets(house, "x", 0, 75);
  });
}

Deno.test("borrowed room outlasts a stop and a kill", async () => {
  await using house = await House.open();
  await absent(house, "x");
  await absent(house, "member", "$share/g/x");
  await house.time.pass(1);
  await send(house, "x", 60);
  const before = borrowed(house);
  await using killed = await house.killed(1_000);
  await house.restart(1_000);
  for (const each of [house, killed]) {
    assert.equal(borrowed(each), before);
    await send(each, "x", 5, PICTURE, 60);
    await each.time.pass(60_000);
    for (const id of ["x", "member"]) await gets(each, id, 0, 65);
  }
});

Deno.test("a restored burst that is larger than the budget arrives whole", async () => {
  await using house = await House.open({ providerKeys: "max_bytes: 16MiB" });
  using lagging = (await durable(house, "x", { properties: { receiveMaximum: 1 } })).client;
  await subscribed(lagging, "x");
  await send(house, "x", 100);
  await house.restart();
  await send(house, "other", 1, PICTURE);
  await send(house, "x", 20, PICTURE, 100);
  await house.time.pass(60_000);
  await gets(house, "x", 0, 120);
});

Deno.test("what an abandoned queue gathers after a start costs no other a message", async () => {
  for (const options of [{}, { limits: "borrow_queue_room: false" }]) {
    await using before = await House.open({ ...options, providerKeys: "max_bytes: 8MiB" });
    for (const id of ["valve", "x"]) await absent(before, id);
    await send(before, "valve", 10, 10);
    await send(before, "x", 25);
    await using house = await before.killed();
    for (let round = 0; round < 25; round++) {
      await send(house, "x", 8);
      await house.time.pass(250);
    }
    await gets(house, "valve", 0, 10);
  }
});

Deno.test("a shortage of memory recalls only the room that takes memory", async () => {
  for (const [provider, first] of [["sqlite", 0], ["memory", 29]] as const) {
    await using house = await House.open({ provider, limits: "memory: 32MiB" });
    await absent(house, "x");
    await send(house, "x", 60);
    Object.defineProperty(memory, "slowing", { value: true, configurable: true });
    await house.time.pass(2_000).finally(() => delete memory.slowing);
    await gets(house, "x", first, 60);
  }
});
