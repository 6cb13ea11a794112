/** Requests that a client sends in a row, without waiting for their answers. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { webSocketClient } from "../../mqtt/listeners/clients.ts";
import { published } from "../../support/clients.ts";
import {
  encodePublish,
  encodeSubscribe,
  encodeUnsubscribe,
  join,
  packet,
} from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { CardSite, DURABLE } from "./site.ts";

const SYNCED = { acknowledge: "synced" } as const;

const subscribe = (filter: string, at: number, qos = 1, level = 5) =>
  encodeSubscribe({ packetId: at + 1, subscriptions: [{ filter, qos }], level });
const subscribes = (filters: string[]) =>
  join(...filters.map((filter, at) => subscribe(filter, at)));
const unsubscribes = (filters: string[]) =>
  join(...filters.map((filter, at) => encodeUnsubscribe({ packetId: at + 1, filters: [filter] })));
const numbered = (prefix: string, length: number) =>
  Array.from({ length }, (_, n) => `${prefix}/${n}`);

async function assertAfterPowerCut(site: CardSite, filters: string[]): Promise<void> {
  await using after = await site.afterPowerCut();
  assert.deepEqual(after.filtersOf("hub"), filters);
}

for (const prefix of ["devices", "log", "$share/crew/log"]) {
  Deno.test(`X37 X40 300 subscriptions to ${prefix} in a row share their flushes, and so do their ends`, async () => {
    await using site = await CardSite.start(SYNCED);
    const hub = await site.client("hub");
    const filters = numbered(prefix, 300);
    site.card.flushMs = 30;
    site.card.flushes = 0;
    await hub.send(subscribes(filters));
    for (const at of filters.keys()) await hub.expectSuback(at + 1, [1]);
    await assertAfterPowerCut(site, filters);
    await hub.send(unsubscribes(filters));
    for (const at of filters.keys()) await hub.expectUnsuback(at + 1, [0]);
    await assertAfterPowerCut(site, []);
    assert.ok(site.card.flushes <= 30, `${site.card.flushes} flushes`);
  });
}

Deno.test("X40 SUBSCRIBEs in WebSocket frames of their own share their flushes too", async () => {
  const port = freePort();
  await using site = await CardSite.start({
    ...SYNCED,
    listen: `ws: {address: 127.0.0.1:${port}}`,
  });
  using hub = await webSocketClient(port);
  await hub.connect({ clientId: "hub", ...DURABLE });
  await hub.expectConnack();
  const filters = numbered("devices", 300);
  site.card.stall();
  for (const [at, filter] of filters.entries()) await hub.send(subscribe(filter, at));
  site.card.resume();
  for (const at of filters.keys()) await hub.expectSuback(at + 1, [1]);
  assert.ok(site.card.flushes <= 30, `${site.card.flushes} flushes`);
});

Deno.test("X40 retained messages keep their place in a batch, and later packets follow it", async () => {
  await using site = await CardSite.start(SYNCED);
  const hub = await site.client("hub");
  const filters = numbered("a", 5);
  for (const topic of filters) await published(hub, topic, "kept", { retain: true });
  site.card.flushes = 0;
  await hub.send(join(subscribes(filters), encodePublish({ topic: "a/4", payload: "new" })));
  for (const [at, topic] of filters.entries()) {
    await hub.expectSuback(at + 1, [1]);
    await hub.expectPublish(topic, "kept");
  }
  await hub.expectPublish("a/4", "new");
  assert.ok(site.card.flushes <= 2, `${site.card.flushes} flushes`);
});

Deno.test("X37 a filter that a batch repeats is on the disk as its last SUBACK says", async () => {
  await using site = await CardSite.start(SYNCED);
  const hub = await site.client("hub");
  const levels = [1, 0, 0, 2];
  await hub.send(join(...levels.map((qos, at) => subscribe("a", at, qos))));
  for (const [at, qos] of levels.entries()) await hub.expectSuback(at + 1, [qos]);
  await using after = await site.afterPowerCut();
  assert.equal(after.broker.sessions.get("hub").subscriptions.get("a").qos, 2);
});

Deno.test("X38 a batch whose flush fails leaves none of its refused subscriptions", async () => {
  await using site = await CardSite.start(SYNCED);
  const hub = await site.client("hub", "old");
  site.card.failing = true;
  await hub.send(subscribes(["a", "$share/crew/b"]));
  // The flush after a failed one is a checkpoint, which this card lets succeed.
  const codes = [await hub.expect("suback"), await hub.expect("suback")].map(({ reasonCodes }) =>
    reasonCodes[0]
  );
  assert.ok(codes.includes(0x83));
  const granted = ["old", ...["a", "$share/crew/b"].filter((_, at) => codes[at] === 1)];
  await using after = await site.afterKill();
  assert.deepEqual([site.filtersOf("hub"), after.filtersOf("hub")], [granted, granted]);
});

for (
  const [fault, bytes] of [
    ["malformed", packet(0x82, [0, 9])],
    ["forbidden", subscribe("a/#/b", 2, 1, 4)],
  ]
) {
  Deno.test(`X40 a ${fault} SUBSCRIBE ends its connection after the answers to the earlier ones`, async () => {
    await using site = await CardSite.start(SYNCED);
    const hub = await site.client("hub", undefined, 0, { cleanStart: false, level: 4 });
    await hub.send(
      join(subscribe("a", 0, 1, 4), subscribe("b", 1, 1, 4), bytes, subscribe("c", 3, 1, 4)),
    );
    for (const id of [1, 2]) await hub.expectSuback(id, [1]);
    await hub.expectClose();
    await assertAfterPowerCut(site, ["a", "b"]);
  });
}

Deno.test("X39 AMQP declarations with no-wait share the flush of the next reply", async () => {
  await using site = await CardSite.start(SYNCED);
  const client = await site.amqp();
  site.card.flushes = 0;
  await client.send(
    ...numbered("q", 300).map((name) =>
      amqp.queueDeclare(1, name, { durable: true, noWait: true })
    ),
  );
  await client.call(amqp.qos(1, 1), "qos-ok");
  assert.equal(site.card.flushes, 1);
});
