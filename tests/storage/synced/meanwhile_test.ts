/** What other clients do while an answer waits for its flush. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { until } from "../../support/wait.ts";
import { CardSite, DURABLE, readToEnd, subscribes } from "./site.ts";

const CREW = "$share/crew/plain/#";
const REPLACING = { ...DURABLE, cleanStart: true };

for (const filter of ["plain/#", CREW]) {
  Deno.test(`X37 a restart does not owe ${filter} what was published before its SUBACK`, async () => {
    await using site = await CardSite.start();
    await (await site.client("archive", "plain/#")).disconnect();
    const pump = await site.client("pump");
    const { flushes } = site.card;
    site.card.stall();
    const subscribed = subscribes(pump, filter);
    await until("the flush to begin", () => site.card.flushes > flushes);
    const published = site.publish("plain/a", "OPEN");
    await until("the commit", () => site.server.payloads("$saguin/broadcast").length === 1);
    site.card.resume();
    await Promise.all([subscribed, published]);
    await using after = await site.afterKill();
    assert.deepEqual(await after.backlog("pump", "plain/a"), []);
  });
}

/** Connects durable members of one shared subscription. */
async function crew(site: CardSite, size: number) {
  const members = [];
  for (let n = 0; n < size; n++) members.push(await site.client(`member${n}`, CREW));
  return members;
}

Deno.test("X39 the members of a shared subscription join and leave without waiting for each other", async () => {
  await using site = await CardSite.start();
  const [staying, leaving] = await crew(site, 3);
  await staying.disconnect();
  const joining = [await site.client("new0"), await site.client("new1")];
  const inGroup = "SELECT count(*) FROM saguin_subscriptions";
  const { flushes } = site.card;
  site.card.stall();
  const answers = Promise.all([
    ...joining.map((client) => subscribes(client, CREW)),
    leaving.unsubscribe({ filters: [CREW] }).then(() => leaving.expectUnsuback(1, [0])),
    site.client("member2", undefined, 0, REPLACING),
  ]);
  await committed(site, "member0,new0,new1");
  await site.client("member0", CREW);
  await site.client("clean", CREW, 1, {});
  site.card.resume();
  await answers;
  assert.ok(site.card.flushes - flushes <= 2);
  assert.deepEqual(site.server.sql(inGroup), [3]);
});

Deno.test("X37 a shared subscription ends when its last members are replaced in one flush", async () => {
  await using site = await CardSite.start();
  await crew(site, 2);
  site.card.stall();
  const clean = Promise.all([0, 1].map((n) => site.client(`member${n}`, undefined, 0, {})));
  await until("both commits", () => site.server.sql("SELECT count(*) FROM sessions")[0] === 0);
  site.card.resume();
  await clean;
  await until("the group to end", () => site.server.sql("SELECT 1 FROM share_groups").length === 0);
  await site.publish("plain/a", "for nobody");
  const late = await site.client("late", CREW);
  await site.publish("plain/a", "end");
  assert.deepEqual(await readToEnd(late), []);
});

Deno.test("X39 an AMQP declaration that waits holds up no answer about other objects", async () => {
  await using site = await CardSite.start();
  const [client, other] = [await site.amqp(), await site.amqp()];
  await client.declare("work", { durable: true });
  site.card.stall();
  await other.send(amqp.queueDeclare(1, "new", { durable: true }));
  await until("its commit", () => site.server.sql("SELECT count(*) FROM amqp_queue")[0] === 2);
  await client.declare("work", { durable: true });
  const passive = amqp.exchangeDeclare(1, "amq.topic", "topic", { passive: true });
  await client.call(passive, "exchange.declare-ok");
  await client.declare("own", { exclusive: true });
  await client.call(amqp.queueDelete(1, "own"), "queue.delete-ok");
});

/** Fails unless the group collects messages for `clientId` from the start of `after` on. */
async function assertCollects(after: CardSite, clientId: string): Promise<void> {
  await after.publish("plain/a", "job");
  assert.deepEqual(await after.backlog(clientId, "plain/a"), ["job"]);
}

function committed(site: CardSite, members: string): Promise<unknown> {
  const sql = "SELECT client FROM saguin_subscriptions ORDER BY 1";
  return until(`the members ${members}`, () => site.server.sql(sql).join() === members);
}

Deno.test("X37 a SUBACK waits for a group whose last member was replaced during its flush", async () => {
  await using site = await CardSite.start();
  await crew(site, 1);
  const pump = await site.client("pump");
  site.card.stall();
  const subscribed = subscribes(pump, CREW);
  await committed(site, "member0,pump");
  const replaced = site.connect("member0", REPLACING);
  await committed(site, "pump");
  site.card.resume();
  assert.ok(await subscribed);
  await using after = await site.afterPowerCut();
  await replaced;
  await assertCollects(after, "pump");
});

Deno.test("X37 a group is stored for one who joins while all its members are being replaced", async () => {
  await using site = await CardSite.start();
  await crew(site, 2);
  const pump = await site.client("pump");
  site.card.stall();
  const replaced = Promise.all([0, 1].map((n) => site.connect(`member${n}`, REPLACING)));
  await committed(site, "");
  const subscribed = subscribes(pump, CREW);
  await committed(site, "pump");
  assert.equal(site.server.sql("SELECT 1 FROM share_groups").length, 1);
  site.card.resume();
  await Promise.all([replaced, subscribed]);
  await using after = await site.afterPowerCut();
  await assertCollects(after, "pump");
});

Deno.test("X38 a group stays stored if the replacements of all its members are refused", async () => {
  await using site = await CardSite.start();
  await crew(site, 2);
  const other = await site.client("other", undefined, 0, {});
  await site.flush();
  // The first flush stalls, and the one that the CONNECTs share fails.
  const { flushes } = site.card;
  site.card.stall();
  await other.publish({ topic: "log/a", qos: 1 });
  await until("the flush to begin", () => site.card.flushes > flushes);
  const refused = Promise.all([0, 1].map((n) => site.connect(`member${n}`, REPLACING)));
  await committed(site, "");
  site.card.failing = true;
  site.card.resume();
  assert.deepEqual((await refused).map(({ reasonCode }) => reasonCode), [0x83, 0x83]);
  await committed(site, "member0,member1");
  await using after = await site.afterKill();
  await assertCollects(after, "member0");
});
