/** What the answers cost under `acknowledge: synced`. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { persistent, TX_COMMIT, TX_SELECT } from "../../amqp/support/shortcuts.ts";
import { openDatabase } from "../../support/database.ts";
import { until } from "../../support/wait.ts";
import { CardSite, subscribes } from "./site.ts";

const MANY = 30;

/** Stalls the card in the flush of somebody else's publish. */
async function stallBehindPublish(site: CardSite): Promise<void> {
  const other = await site.client("other", undefined, 0, {});
  await site.flush();
  const { flushes } = site.card;
  site.card.stall();
  await other.publish({ topic: "log/other", qos: 1 });
  await until("the flush to begin", () => site.card.flushes > flushes);
}

/** Returns how many flushes the answers need if the card stalls until `sql` counts all as committed. */
async function flushesOf(site: CardSite, sql: string, ask: (n: number) => Promise<unknown>) {
  const { flushes } = site.card;
  site.card.stall();
  const answers = Promise.all(Array.from({ length: MANY }, (_, n) => ask(n)));
  await until("all commits", () => site.server.sql(sql)[0] === MANY);
  // The writer also runs this read, so the broker has heard of those commits when it is answered.
  await site.broker.providers.get("store").append("log").lowestPositions(1);
  site.card.resume();
  await answers;
  return site.card.flushes - flushes;
}

Deno.test("X39 an MQTT answer whose state is flushed or not stored waits for no flush", async () => {
  await using site = await CardSite.start();
  const filters = ["valve", "log/pump", "$share/crew/log/crew", "$share/crew/plain/#"];
  const first = await site.client("pump");
  for (const filter of filters) await subscribes(first, filter);
  await first.disconnect();
  await stallBehindPublish(site);

  const pump = await site.client("pump");
  for (const filter of filters) assert.ok(await subscribes(pump, filter));
  await pump.unsubscribe({ filters: ["never"] });
  await pump.expectUnsuback(1, [0x11]);

  await (await site.client("passing", undefined, 0, {})).disconnect();
  const clean = await site.client("clean", undefined, 0, {});
  for (const filter of ["plain/#", ...filters.slice(1)]) assert.ok(await subscribes(clean, filter));
  await clean.unsubscribe({ filters: ["plain/#"] });
  await clean.expectUnsuback(1, [0]);

  await clean.publish({ topic: "valve", qos: 1 });
  await pump.puback((await pump.expectPublish("valve")).packetId);
  await clean.expectPuback(1);
  assert.equal(await site.server.act("disconnect", { client_id: "clean" }), 200);
  await pump.disconnect();
});

Deno.test("X39 an AMQP answer whose state is flushed or not stored waits for no flush", async () => {
  await using site = await CardSite.start();
  const client = await site.amqp();
  const declare = async () => {
    await client.declare("work", { durable: true });
    await client.call(amqp.queueBind(1, "work", "amq.direct", "a"), "bind-ok");
  };
  await declare();
  await client.send(persistent("work", "first"), persistent("work", "second"));
  await client.declare("work", { passive: true });
  await stallBehindPublish(site);
  await declare();

  // Another client's declaration is unflushed from here on.
  const other = await site.amqp();
  await other.send(amqp.queueDeclare(1, "new", { durable: true }));
  await until("its commit", () => site.server.sql("SELECT count(*) FROM amqp_queue")[0] === 2);
  await client.declare("passing");
  await client.call(amqp.exchangeDeclare(1, "passing", "direct"), "exchange.declare-ok");
  await client.call(amqp.queueBind(1, "passing", "amq.direct", "a"), "bind-ok");
  await client.send(amqp.publish(1, "", "passing", "third"));
  await client.send(amqp.ack(1, (await client.get("passing")).delivery));
  await client.call(amqp.qos(1, 1), "qos-ok");

  await client.send(amqp.ack(1, (await client.get("work")).delivery));
  assert.equal((await client.get("work")).name, "get-ok");
});

Deno.test("X39 a transaction that acknowledges and publishes costs one flush", async () => {
  await using site = await CardSite.start();
  const client = await site.amqp();
  await client.declare("work", { durable: true });
  await client.send(persistent("work", "first"));
  const { delivery } = await client.get("work");
  await client.call(TX_SELECT, "tx.select-ok");
  const { flushes } = site.card;
  await client.send(amqp.ack(1, delivery), persistent("work", "second"));
  await client.call(TX_COMMIT, "commit-ok");
  assert.equal(site.card.flushes - flushes, 1);
});

Deno.test("X39 many answers share a flush", async () => {
  await using site = await CardSite.start();
  const clients = [];
  const connect = async (n: number) => clients[n] = await site.client(`pump${n}`);
  assert.ok(await flushesOf(site, "SELECT count(*) FROM sessions", connect) <= 2);

  const withWill = (n: number) =>
    site.client(`lamp${n}`, undefined, 0, { will: { topic: "gone", payload: "" } });
  assert.ok(await flushesOf(site, `SELECT count(*) - ${MANY} FROM sessions`, withWill) <= 2);

  // A SUBSCRIBE commits its position first, and its subscription last.
  const subscribed = "SELECT count(*) FROM saguin_subscriptions";
  assert.ok(await flushesOf(site, subscribed, (n) => subscribes(clients[n], "log/#")) <= 2);

  const declare = async (n: number) => (await site.amqp()).declare(`q${n}`, { durable: true });
  assert.ok(await flushesOf(site, "SELECT count(*) FROM amqp_queue", declare) <= 2);
});

Deno.test("X37 a session that a killed broker left unflushed is flushed before it is present", async () => {
  await using site = await CardSite.start();
  await site.client("pump");
  await using next = await site.afterKill();
  // The start flushes its new epoch of packet identifiers, and the session with it.
  assert.equal(next.card.flushes, 1);
  assert.ok((await next.connect("pump")).sessionPresent);
  await using cut = await next.afterPowerCut();
  assert.ok((await cut.connect("pump")).sessionPresent);
});

for (const qos of [0, 1]) {
  Deno.test(`X37 a Will at QoS ${qos} is flushed in its channel before its session forgets it`, async () => {
    await using site = await CardSite.start({ apart: true });
    const will = { topic: "log/pump", payload: "gone", qos };
    (await site.client("pump", undefined, 0, { will })).close();
    await until("the session's end", () => site.server.sql("SELECT 1 FROM sessions").length === 0);
    await site.client("other");
    await using after = await site.afterPowerCut();
    using other = openDatabase(`${after.server.place.directory}/other.db`);
    const records = other.prepare("SELECT topic FROM records WHERE channel = 'log'").all();
    assert.deepEqual(records.map(({ topic }) => topic), ["log/pump"]);
  });
}
