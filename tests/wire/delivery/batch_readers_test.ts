/** The window grows for a client that acknowledges in batches, and for no slow device. */
import assert from "node:assert/strict";
import { durable, subscribed } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { acknowledge, publishNumbered } from "../../support/numbered.ts";
import type { WireClient } from "../../support/wire.ts";

const SITE = {
  provider: "memory",
  channels: "log: {type: append}",
};

/** Returns the deliveries that come before the answer to a PINGREQ. */
async function beforePong(client: WireClient) {
  const got = [];
  await client.pingreq();
  for (let packet; (packet = await client.next()).type !== "pingresp";) got.push(packet);
  return got;
}

/** Returns all that the broker sends without a further acknowledgement. */
async function arrivals(house: House, client: WireClient) {
  const got = await beforePong(client);
  for (;;) {
    await house.settled();
    const more = await beforePong(client);
    if (more.length === 0) return got;
    got.push(...more);
  }
}

async function behind(house: House, filter: string, count: number, options = {}) {
  const { client } = await durable(house, filter, { level: 4, keepAlive: 60, ...options });
  await subscribed(client, filter);
  using writer = await house.client();
  await publishNumbered(writer, filter.replace("$share/g/", ""), count);
  return client;
}

/** Acknowledges a whole window after a silence, and returns that window and the next. */
async function batch(house: House, client: WireClient, silenceMs = 10_000) {
  const first = await arrivals(house, client);
  await house.time.pass(silenceMs);
  await acknowledge(client, first);
  return [first, await arrivals(house, client)];
}

Deno.test("a batch reader's window grows to 1,000 messages in one step, and stays so", async () => {
  await using house = await House.open(SITE);
  const { room } = house.broker.context.bursts;
  for (const filter of ["a", "log/a", "$share/g/b", "$share/g/log/b", "clean"]) {
    using client = await behind(house, filter, 2_800, { cleanStart: filter === "clean" });
    const [first, second] = await batch(house, client);
    assert.ok(first.length < 800, filter);
    assert.equal(second.length, 1_000, filter);
    await acknowledge(client, second);
    assert.equal((await arrivals(house, client)).length, 1_000, filter);
    assert.ok(room.windowBytes > 0);
    using _clean = await house.client({ clientId: filter });
    assert.equal(room.windowBytes, 0);
  }
});

Deno.test("a window keeps within Receive Maximum, and does not grow without the key", async () => {
  for (const limits of ["max_inflight_messages: 600", "borrow_queue_room: false"]) {
    await using house = await House.open({ ...SITE, limits });
    using client = await behind(house, "a", 1_600);
    const [first, second] = await batch(house, client);
    assert.equal(second.length, limits.startsWith("max") ? 600 : first.length);
  }
});

Deno.test("a device that takes 50 a second gets each PINGRESP within its Keep Alive of 15", async () => {
  await using house = await House.open(SITE);
  using device = await behind(house, "a", 5_000, { keepAlive: 15 });
  // A bad link holds back the acknowledgements of the whole first window.
  const [first, unread] = await batch(house, device, 11_000);
  let read = first.length;
  while (unread.length > 0) {
    assert.ok(unread.length / 50 < 15, `a PINGRESP waits behind ${unread.length} messages`);
    await house.time.pass(1_000);
    const taken = unread.splice(0, 50);
    read += taken.length;
    await acknowledge(device, taken);
    unread.push(...await arrivals(house, device));
  }
  assert.equal(read, 5_000);
});

Deno.test("silent clients leave others an equal part, and its whole window to one that acknowledges", async () => {
  const limits = "session_queue_bytes: 16MiB\nmemory: 64MiB";
  await using house = await House.open({ ...SITE, limits });
  using open = new DisposableStack();
  const silent = [];
  for (let n = 0; n < 2; n++) {
    silent.push(open.use((await durable(house, `silent${n}`, { keepAlive: 0 })).client));
    await subscribed(silent[n], "a");
  }
  await publishNumbered(open.use(await house.client()), "a", 2_000);
  let held = 0;
  for (const client of silent) held += (await arrivals(house, client)).length;
  assert.ok(held > 3_400 && held < 3_700, `${held}`);
  using reader = await behind(house, "b", 3_000, { keepAlive: 15 });
  const [first, second] = await batch(house, reader);
  assert.ok(first.length > 1_000 && first.length < 1_200, `${first.length}`);
  assert.equal(first.length + second.length, 3_000);
});
