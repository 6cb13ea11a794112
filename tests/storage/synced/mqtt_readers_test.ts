/** What MQTT readers get of a channel between a commit and its flush. */
import assert from "node:assert/strict";
import { GREETING, nextRecord } from "../../bridge/greeting.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { type CardSite, subscribes } from "./site.ts";
import { commit, flush, mark, nextOffset, startSite } from "./unflushed.ts";

const WORKERS = "$saguin/queue/work";

/** A clean session needs no flush for its CONNACK or its SUBACKs. */
async function reader(site: CardSite, filter: string, options = {}): Promise<WireClient> {
  const client = await site.client("", "plain/mark", 0, options);
  assert.ok(await subscribes(client, filter));
  return client;
}

async function expectNothing(site: CardSite, client: WireClient): Promise<void> {
  await mark(site);
  await client.expectPublish("plain/mark");
}

for (const filter of ["events/#", "$share/crew/events/#"]) {
  Deno.test(`a new reader of ${filter} gets a promised record, and what follows, only after the flush`, async () => {
    await using site = await startSite();
    // A new group would wait for a flush before its SUBACK.
    await (await site.client("absent", "$share/crew/events/#")).disconnect();
    await site.publish("events/a", "flushed");
    // The restart empties the channel's cache, so that one read of storage finds all three records.
    await site.server.restart();
    site.card.stall();
    await commit(site, "events/a", "promised", 1);
    await commit(site, "events/a", "behind");
    const client = await reader(site, filter);
    await client.expectPublish("events/a", "flushed");
    await expectNothing(site, client);
    site.card.resume();
    await client.expectPublish("events/a", "promised");
    await client.expectPublish("events/a", "behind");
  });
}

Deno.test("a reader that starts at the tail during a flush gets every later record", async () => {
  await using site = await startSite();
  site.card.stall();
  await commit(site, "log/a", "earlier", 1);
  const client = await reader(site, "log/#");
  await commit(site, "log/a", "later", 1);
  await expectNothing(site, client);
  site.card.resume();
  await client.expectPublish("log/a", "later");
});

for (const [channel, filter] of [["events", "events/#"], ["state", "state/#"], ["work", WORKERS]]) {
  Deno.test(`a new reader of ${filter} gets a QoS 0 record without a flush`, async () => {
    await using site = await startSite();
    site.card.stall();
    await commit(site, `${channel}/a`, "21");
    await (await reader(site, filter)).expectPublish(`${channel}/a`, "21");
  });
}

Deno.test("a new subscriber and a get wait for the flush of a promised value", async () => {
  await using site = await startSite();
  site.card.stall();
  await commit(site, "state/a", "promised", 1);
  const subscriber = await reader(site, "state/#");
  const asker = await reader(site, "reply");
  const properties = { responseTopic: "reply" };
  await asker.publish({ topic: "$saguin/kv/get", payload: "state/a", qos: 1, properties });
  await expectNothing(site, subscriber);
  await asker.expectPublish("plain/mark");
  site.card.resume();
  await subscriber.expectPublish("state/a", "promised");
  await asker.expectPublish("reply", "promised");
  await expectNothing(site, subscriber);
});

Deno.test("the values of a channel can be read while its flushes fail", async () => {
  await using site = await startSite();
  await site.publish("state/a", "flushed");
  site.card.failing = true;
  const publisher = await commit(site, "state/b", "refused", 1);
  assert.ok((await publisher.expect("puback")).reasonCode >= 0x80);
  await (await reader(site, "state/#")).expectPublish("state/a", "flushed");
});

Deno.test("a new worker gets a promised job only after its flush", async () => {
  await using site = await startSite();
  await site.publish("work/a", "flushed");
  site.card.stall();
  await commit(site, "work/a", "promised", 1);
  const [first, second] = [await reader(site, WORKERS), await reader(site, WORKERS)];
  await first.expectPublish("work/a", "flushed");
  await expectNothing(site, second);
  site.card.resume();
  await second.expectPublish("work/a", "promised");
});

Deno.test("a dead letter is delivered only after the flush of its move", async () => {
  await using site = await startSite();
  await site.publish("work/a", "job");
  const client = await reader(site, "work/__dlq/#");
  const worker = await reader(site, WORKERS);
  await worker.puback((await worker.expectPublish("work/a")).packetId);
  site.card.stall();
  await worker.disconnect();
  await until("the move", () => nextOffset(site, "work__dlq") === 2);
  await expectNothing(site, client);
  await flush(site);
  await client.expectPublish(undefined, "job");
});

for (const filter of ["events/#", "$share/crew/events/#"]) {
  Deno.test(`another saguin that reads ${filter} gets a QoS 0 record only after its flush`, async () => {
    await using site = await startSite();
    const bridge = await reader(site, filter, { properties: { userProperties: GREETING } });
    const client = await reader(site, "events/#");
    site.card.stall();
    await commit(site, "events/a", "21");
    await client.expectPublish("events/a", "21");
    await mark(site);
    assert.equal((await nextRecord(bridge)).topic, "plain/mark");
    await flush(site);
    assert.equal((await nextRecord(bridge)).topic, "events/a");
  });
}
