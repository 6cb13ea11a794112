/** What sessions and groups keep of messages that are sent or queued before older ones are stored. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { expectNothing, holdCommits, siteWithAbsentSession } from "./ahead.ts";
import { CardSite, readToEnd, subscribes } from "./site.ts";

/** Leaves a QoS 2 message in the log, where it waits for a flush that stalls. */
async function stallWithRelease(site: CardSite, topic: string): Promise<WireClient> {
  const till = await site.client("till", undefined, 0, {});
  await till.publish({ topic, payload: "sale", qos: 2 });
  await till.expectPubrec(1);
  await site.flush();
  site.card.stall();
  await committing(site, () => till.pubrel(1));
  return till;
}

async function committing(site: CardSite, send: () => Promise<unknown>): Promise<void> {
  const { store } = site.broker.publisher.destinations.broadcastLog;
  const next = store.next();
  await send();
  await until("the commit", () => store.next() > next);
}

Deno.test("X42 a session that ends before the commit of its message leaves nothing to write", async () => {
  await using site = await siteWithAbsentSession();
  const lamp = await site.client("lamp", "hall/lamp");
  const button = await site.client("button", undefined, 0, {});
  const { rows } = site.broker.sessions.get("lamp");
  {
    using _hold = holdCommits(site);
    await button.publish({ topic: "hall/lamp", payload: "on", qos: 1 });
    await lamp.expectPublish("hall/lamp", "on");
    await site.client("lamp", undefined, 0, {});
  }
  await button.expectPuback(1);
  await site.broker.context.drain.flush("connected");
  let writes = 0;
  rows.flush = () => Promise.resolve(writes++);
  await site.broker.context.drain.flush("connected");
  assert.equal(writes, 0);
});

Deno.test("X42 a session that returns and subscribes before a commit ends on the retained value", async () => {
  await using site = await CardSite.start();
  await (await site.client("lamp", "hall/#")).disconnect();
  const button = await site.client("button", undefined, 0, {});
  using hold = holdCommits(site);
  await button.publish({ topic: "hall/lamp", payload: "on", qos: 1, retain: true });
  await button.publish({ topic: "hall/lamp", payload: "off", retain: true });
  await expectNothing(button);
  const lamp = await site.client("lamp", "hall/#");
  hold[Symbol.dispose]();
  await button.expectPuback(1);
  await button.publish({ topic: "hall/lamp", payload: "end", qos: 1 });
  assert.deepEqual(await readToEnd(lamp), ["on", "off"]);
});

Deno.test("X43 a restart owes a new subscription no older message that waited to share a commit", async () => {
  await using site = await siteWithAbsentSession();
  const lamp = await site.client("lamp");
  const button = await site.client("button", undefined, 0, {});
  for (let n = 0; n < 12; n++) {
    await button.publish({ topic: "hall/door", qos: 1 });
    await button.expectPuback(1);
  }
  site.server.time.passAtOnce(500);
  await button.publish({ topic: "hall/lamp", payload: "older", qos: 1 });
  await button.pingreq();
  const first = await button.next();
  assert.ok(await subscribes(lamp, "hall/lamp"));
  await button.expect(first.type === "puback" ? "pingresp" : "puback");
  await lamp.disconnect();
  await site.server.restart();
  assert.deepEqual(await site.backlog("lamp", "hall/lamp"), []);
});

Deno.test("X42 a restart repeats nothing that was acknowledged ahead of an older message", async () => {
  await using site = await siteWithAbsentSession();
  const lamp = await site.client("lamp", "hall/lamp");
  const button = await site.client("button", undefined, 0, {});
  const till = await stallWithRelease(site, "hall/sale");
  await committing(site, () => button.publish({ topic: "hall/lamp", payload: "toggle", qos: 1 }));
  await lamp.puback((await lamp.expectPublish("hall/lamp", "toggle")).packetId);
  await expectNothing(lamp);
  await site.broker.context.drain.flush("connected");
  site.card.resume();
  await till.expectPubcomp(1);
  await lamp.disconnect();
  await site.server.restart();
  assert.deepEqual(await site.backlog("lamp", "hall/lamp"), []);
});

Deno.test("X42 a group's position does not pass a message that waits for its flush", async () => {
  await using site = await CardSite.start();
  const properties = { sessionExpiry: 3_600, receiveMaximum: 1 };
  const worker = await site.client("worker", "$share/all/hall/#", 1, { properties });
  const button = await site.client("button", undefined, 0, {});
  const till = await stallWithRelease(site, "hall/sale");
  for (const packetId of [1, 2]) {
    const message = { topic: "hall/lamp", payload: `${packetId}`, qos: 1, packetId };
    await committing(site, () => button.publish(message));
  }
  await expectNothing(worker);
  await site.broker.context.drain.flush("connected");
  site.card.resume();
  await till.expectPubcomp(1);
  await site.server.restart();
  assert.deepEqual(await site.backlog("worker", "hall/lamp"), ["sale", "1", "2"]);
});
