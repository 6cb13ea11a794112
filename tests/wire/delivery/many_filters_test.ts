/** What a reader's single SUBSCRIBEs cost, counted in reads and stored bytes, and whose time they take. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { progressText } from "../../../src/storage/sessions/progress_text.ts";
import { durable, nothingMore, pinged, published, subscribed } from "../../support/clients.ts";
import { House, type HouseOptions, text } from "../../support/house.ts";
import { encodePublish, encodeSubscribe } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const SITE: HouseOptions = {
  channels: "events: {type: append, upgrade_qos: true}",
};

const topicsOf = (count: number) => Array.from({ length: count }, (_, n) => `events/${n}`);

/** Stores one record for each topic, with the topic as its payload. */
async function fill(house: House, topics: string[]): Promise<void> {
  using writer = await house.client();
  const packets = topics.map((topic) => encodePublish({ topic, payload: topic, qos: 0 }));
  await writer.send(Buffer.concat(packets));
  await published(writer, "events/last", "last");
}

async function reader(house: House, level: 4 | 5 = 5): Promise<WireClient> {
  return (await durable(house, "reader", { level, keepAlive: 0, expiry: 86_400 })).client;
}

/** Counts what the channel's store is asked to do from now on. */
function costsOf(house: House) {
  const store = house.providers.get("store")!.append("events");
  const costs = { writes: 0, largestWrite: 0, reads: 0, filtersRead: 0 };
  const [save, read] = [store.savePosition.bind(store), store.readMatching.bind(store)];
  store.savePosition = (position, priority) => {
    costs.writes++;
    costs.largestWrite = Math.max(costs.largestWrite, progressText(position)?.length ?? 0);
    return save(position, priority);
  };
  store.readMatching = (from, filters, ...rest) => {
    costs.reads++;
    costs.filtersRead += filters.filter((filter) => filter.startsWith("events/")).length;
    return read(from, filters, ...rest);
  };
  return costs;
}

/** Acknowledges all that arrives, until so many records and SUBACKs have come. Returns the payloads. */
async function take(client: WireClient, records: number, subacks = 0): Promise<string[]> {
  const payloads: string[] = [];
  for (let releases = 0; payloads.length < records || subacks > 0 || releases > 0;) {
    const packet = await client.next();
    if (packet.type === "suback") subacks--;
    else if (packet.type === "pubrel") {
      releases--;
      await client.pubcomp(packet.packetId);
    } else {
      assert.equal(packet.type, "publish");
      payloads.push(text(packet));
      if (packet.qos === 2) releases++;
      await client[packet.qos === 2 ? "pubrec" : "puback"](packet.packetId);
    }
  }
  return payloads;
}

async function storeAll(house: House, client: WireClient): Promise<void> {
  await pinged(client);
  await house.broker.context.drain.flush("connected");
}

for (const level of [4, 5] as const) {
  Deno.test(`D11.42 SUBSCRIBEs that arrive together share their replay, at level ${level}`, async () => {
    await using house = await House.open(SITE);
    const topics = topicsOf(1_200);
    await fill(house, topics);
    const costs = costsOf(house);
    using client = await reader(house, level);
    const packets = topics.map((filter, n) =>
      encodeSubscribe({ level, packetId: n + 1, subscriptions: [{ filter, qos: 1 }] })
    );
    await client.send(Buffer.concat(packets));
    assert.deepEqual((await take(client, 1_200, 1_200)).sort(), topics.toSorted());
    await nothingMore(client);
    assert.ok(costs.reads < 120 && costs.writes < 120, JSON.stringify(costs));
  });
}

for (const qos of [1, 2]) {
  Deno.test(`D11.44 an awaited SUBSCRIBE at QoS ${qos} neither reads nor stores the earlier filters`, async () => {
    await using house = await House.open(SITE);
    const topics = topicsOf(100);
    await fill(house, topics);
    const costs = costsOf(house);
    using client = await reader(house);
    for (const filter of topics) {
      await subscribed(client, filter, qos);
      assert.deepEqual(await take(client, 1), [filter]);
      await storeAll(house, client);
      await subscribed(client, `${filter}/without_records`, qos);
    }
    assert.ok(costs.filtersRead <= 400 && costs.largestWrite < 100, JSON.stringify(costs));

    await using after = await house.killed();
    using back = await reader(after);
    await subscribed(back, "events/#", qos);
    assert.deepEqual(await take(back, 1), ["last"]);
    await nothingMore(back);
  });
}

for (const keepsOne of [false, true]) {
  const name = `D11.44 reply topics that are left ${keepsOne ? "beside another filter " : ""}`;
  Deno.test(`${name}write only small positions, and their records do not come again`, async () => {
    await using house = await House.open(SITE);
    const costs = costsOf(house);
    using client = await reader(house);
    using server = await house.client();
    if (keepsOne) await subscribed(client, "events/status");
    for (const filter of topicsOf(50)) {
      await subscribed(client, filter);
      await published(server, "events/requests", "request");
      await published(server, filter, "reply");
      assert.deepEqual(await take(client, 1), ["reply"]);
      await client.unsubscribe({ filters: [filter] });
      await client.expectUnsuback(1);
    }
    await storeAll(house, client);
    assert.ok(costs.writes <= 100 && costs.largestWrite < 200, JSON.stringify(costs));

    await using after = await house.killed();
    using back = await reader(after);
    await subscribed(back, "events/#");
    assert.deepEqual(await take(back, 50), new Array(50).fill("request"));
    await nothingMore(back);
  });
}

for (const place of ["sessions.save", "submit"] as const) {
  Deno.test(`D11.42 a wait for ${place} uses up nothing of a reader's 30 seconds`, async () => {
    await using house = await House.open(SITE);
    await fill(house, topicsOf(4));
    using client = await reader(house);
    await subscribed(client, "events/0");
    await take(client, 1);
    await house.time.pass(10_000);
    const gate = house.faults.hold(place);
    const ahead = place === "submit"
      ? [encodePublish({ topic: "events/own", payload: "", qos: 0 })]
      : [];
    const subscriptions = [{ filter: "events/1", qos: 1 }];
    await client.send(Buffer.concat([...ahead, encodeSubscribe({ packetId: 1, subscriptions })]));
    await until("the held write", () => gate.waiting > 0);
    await house.time.pass(60_000);
    gate.open();
    assert.deepEqual(await take(client, 1, 1), ["events/1"]);
    await house.time.pass(19_000);
    await subscribed(client, "events/2");
    assert.deepEqual(await take(client, 1), ["events/2"]);
    await house.time.pass(2_000);
    await subscribed(client, "events/3");
    await nothingMore(client);
  });
}

Deno.test("D11.42 a SUBSCRIBE that waited while the whole broker stood still is in time", async () => {
  await using house = await House.open(SITE);
  await fill(house, topicsOf(3));
  using client = await reader(house);
  await subscribed(client, "events/0");
  await take(client, 1);
  await house.time.leap(60_000);
  await subscribed(client, "events/1");
  assert.deepEqual(await take(client, 1), ["events/1"]);
  await house.time.pass(5_001);
  await subscribed(client, "events/2");
  await nothingMore(client);
});
