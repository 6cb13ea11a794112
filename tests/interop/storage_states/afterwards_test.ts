/** What follows the cells of the table: a lock's timeout, and the late writes of a card that recovers. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { rule, to } from "../../bridge/sites.ts";
import { FullSite } from "../../crash/full_storage/site.ts";
import { left, published, subscribed, taken } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { sleep, until } from "../../support/wait.ts";
import { ConnectionEnded } from "../../support/wire.ts";
import { WornCard } from "../../support/worn_card.ts";
import { query } from "../../upgrade/contents.ts";

Deno.test("D8.21 after lock_timeout, a QoS 0 reading is delivered and a resume is refused", async () => {
  await using site = await FullSite.start({ options: { providerKeys: "lock_timeout: 5s" } });
  const { client } = await site.mqtt("5");
  await subscribed(client, "meter/a", 0);
  using other = openDatabase(site.database);
  other.exec("BEGIN IMMEDIATE");
  await published(client, "meter/a", "wet", { qos: 0 });
  const resumed = site.mqtt("5", { clientId: "away", cleanStart: false });
  await client.expectPublish("meter/a", "wet");
  assert.equal((await resumed).connack.reasonCode, 0x83);
});

Deno.test("D8.50 after lock_timeout, a durable session's publish gets no answer", async () => {
  const options = { providerKeys: "lock_timeout: 5s" } as const;
  await using site = await FullSite.start({ options });
  const { client } = await site.mqtt("5", { cleanStart: false });
  using other = openDatabase(site.database);
  other.exec("BEGIN IMMEDIATE");
  await client.publish({ topic: "events/a", qos: 1, packetId: 65_000 });
  await published(client, "marker", "");
  other.exec("ROLLBACK");
  await assert.rejects(client.next(), ConnectionEnded);
});

Deno.test("I18 a card that recovers gets the Wills of those who connected while it was read-only", async () => {
  using card = new WornCard();
  await using site = await FullSite.start({ command: card.command, options: {} });
  const connect = (clientId: string, topic?: string, cleanStart = true) =>
    site.mqtt("5", { clientId, cleanStart, will: topic && { topic, payload: "" } });
  for (const id of ["plug", "lamp"]) await connect(id, "old");
  const { client: valve } = await connect("valve", "old");
  const recover = card.turn("read-only");
  await left(valve);
  for (const id of ["plug", "valve"]) await connect(id, "new");
  await connect("lamp");
  await connect("away", "new", false);
  // The pending deletion would hit a new durable session, and a clean start cannot end a stored one.
  assert.equal((await connect("valve", "never", false)).connack.reasonCode, 0x83);
  assert.equal((await connect("away")).connack.reasonCode, 0x83);
  recover();
  const wills = "SELECT concat(client, ' ', will ->> 'topic') FROM sessions ORDER BY 1";
  await until(
    "the Wills",
    () => query(site.database, wills).join() === "away new,plug new,valve new",
  );
});

Deno.test("the log says that acknowledgements are stored again only when they are", async () => {
  using card = new WornCard();
  await using site = await FullSite.start({ command: card.command, options: {} });
  const { client } = await site.mqtt("5", { clientId: "away", cleanStart: false });
  await site.post("away/a", "1", 1);
  const recover = card.turn("read-only");
  await taken(client, "away/a");
  const says = (words: string) => site.lines.some((line) => line.includes(words));
  await until("the failure", () => says("cannot store acknowledgements"));
  await sleep(1_000);
  assert.ok(!says("acknowledgements are stored again"));
  recover();
  await until("the recovery", () => says("acknowledgements are stored again"));
});

Deno.test("S430 a bridge repeats an online that its peer could not store, and forwards QoS 0 past a read-only keep", async () => {
  using card = new WornCard();
  using centre = new ScriptedPeer();
  centre.onPublish = () => centre.all("publish").length === 1 ? 0x83 : 0;
  const bridges = {
    centre: { ...to(centre, [rule("out", "leak", { keep: "1MiB" })]), status_topic: "here" },
  };
  await using site = await FullSite.start({ command: card.command, options: {}, bridges });
  await centre.got("publish", 2);
  await until("the log line", () => site.lines.some((line) => line.includes("broadcast_refused")));
  card.turn("read-only");
  await published((await site.mqtt("5")).client, "leak", "wet", { qos: 0 });
  const got = await centre.got("publish", 3);
  assert.deepEqual(got.map(({ payload }) => `${payload}`), ["online", "online", "wet"]);
});

Deno.test("S430 a message that passed a read-only keep does not follow a newer, stored one", async () => {
  using card = new WornCard();
  using centre = new ScriptedPeer();
  const rules = [rule("out", "level", { keep: "1MiB" }), rule("out", "end", { keep: "1MiB" })];
  const bridges = { centre: to(centre, rules, { max_publish_rate: 10, status_topic: "here" }) };
  await using site = await FullSite.start({ command: card.command, options: {}, bridges });
  await centre.got("publish", 1);
  const { client } = await site.mqtt("5");
  const recover = card.turn("read-only");
  for (let n = 0; n < 60; n++) await published(client, "level", "old", { qos: 0 });
  // Its answer follows the outcome of those writes.
  await published(client, "marker", "");
  recover();
  await published(client, "level", "new");
  for (const payload of ["1", "2", "last"]) await published(client, "end", payload);
  const last = (of: string) =>
    `${centre.all("publish").findLast(({ topic }) => topic === of)?.payload}`;
  await until("the last message", () => last("end") === "last");
  assert.equal(last("level"), "new");
});

Deno.test("an AMQP publisher that reconnects does not overtake its own waiting message", async () => {
  await using site = await FullSite.start({ options: {} });
  const { client: durable } = await site.mqtt("5", { clientId: "keeper", cleanStart: false });
  await subscribed(durable, "turn/a", 1);
  const { client: live } = await site.mqtt("5");
  await subscribed(live, "turn/a", 0);
  const ends = () =>
    site.lines.filter((line) => line.includes("an AMQP client disconnected")).length;
  using other = openDatabase(site.database);
  other.exec("BEGIN IMMEDIATE");
  for (const [payload, deliveryMode] of [["first", 2], ["second", 1]] as const) {
    const client = await site.amqp();
    const before = ends();
    await client.send(
      amqp.publish(1, "amq.topic", "turn.a", payload, { properties: { deliveryMode } }),
    );
    client[Symbol.dispose]();
    await until("the end of the connection", () => ends() > before);
  }
  other.exec("ROLLBACK");
  await live.expectPublish("turn/a", "first");
  await live.expectPublish("turn/a", "second");
});
