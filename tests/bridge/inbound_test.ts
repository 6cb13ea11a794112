import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { acl } from "../support/guarded.ts";
import { ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

Deno.test("a full channel holds acknowledgements back, and nothing overtakes", async () => {
  using peer = new ScriptedPeer();
  await using site = await BridgeSite.start({
    limits: "max_message_size: 4KiB\nmax_header_bytes: 1KiB",
    channels: "jobs: {type: queue, max_bytes: 8KiB}",
    bridges: { up: to(peer, [rule("in", "#")], { receive_maximum: 2 }) },
  });
  await site.bridge();
  const large = "x".repeat(3_000);
  await publish(site, `jobs/a=${large}`, `jobs/a=${large}`);
  const deliver = (dup: boolean) =>
    [large, "small"].forEach((x, n) => peer.deliver(n + 1, "jobs/a", x, { dup }));
  deliver(false);
  assert.match((await site.bridge(({ retries }) => retries >= 2)).reason!, /max_bytes/);
  peer.deliver(0, "jobs/a", "hasty", { qos: 0 });
  await site.bridge(({ unstored }) => unstored.queue_full === 1);
  peer.cut();
  await site.bridge(({ reconnects }) => reconnects === 1);
  deliver(true);
  await site.bridge(({ received }) => received === 5);
  assert.deepEqual(peer.all("puback"), []);

  using worker = await Ear.at(site, "$saguin/queue/jobs", 1);
  const payloads: number[] = [];
  for (let job = 0; job < 4; job++) {
    const { payload, properties: { responseTopic, correlationData } } = await worker.next();
    payloads.push(payload.length);
    await worker.client.publish({
      topic: responseTopic!,
      payload: "ack",
      properties: { correlationData },
    });
  }
  assert.deepEqual(payloads, [3_000, 3_000, 3_000, 5]);
  assert.deepEqual((await peer.got("puback", 2)).map(({ messageId }) => messageId), [1, 2]);
});

Deno.test("a repeat is stored once, and what cannot land is counted", async () => {
  using peer = new ScriptedPeer();
  const rules = [rule("in", "far/#", { topic: "$#" })];
  await using site = await BridgeSite.start({ bridges: { up: to(peer, rules) } });
  await site.bridge();
  const named = { properties: { userProperties: { "saguin-id": "one" } } };
  peer.deliver(1, "far/log", "a");
  peer.deliver(1, "far/log", "a", { dup: true });
  peer.deliver(1, "far/log", "a");
  peer.deliver(1, "far/log", "b", { dup: true });
  peer.deliver(2, "far/log", "c", named);
  peer.deliver(3, "far/log", "c", named);
  for (const topic of ["other", "far", "far/$saguin/x", "far" + "/x".repeat(300)]) {
    peer.deliver(4, topic, "x");
  }
  peer.deliver(5, "far/log", "x", { properties: { responseTopic: "a/#" } });
  await peer.got("puback", 11);
  const { unstored } = await site.bridge();
  assert.deepEqual(unstored, { no_rule: 1, unmappable: 2, never_accepted: 2, queue_full: 0 });
  await site.crash();
  await site.bridge();
  peer.deliver(9, "far/log", "c", named);
  peer.deliver(10, "far/log", "end");
  using ear = await Ear.at(site, "log");
  assert.deepEqual(await ear.upTo(["log=end"]), ["log=a", "log=a", "log=b", "log=c", "log=end"]);

  for (let n = 0; n < 3_000; n++) peer.deliver(0, "far/orders", `${n}`, { qos: 0 });
  using burst = await Ear.at(site, "orders");
  assert.equal((await burst.upTo(["orders=2999"])).length, 3_000);

  peer.deliver(11, "far/log", "x".repeat(2 * 1024 * 1024));
  peer.deliver(12, "far/orders", "after");
  await burst.upTo(["orders=after"]);
  const after = await site.bridge(({ last_drop }) => /max_message_size/.test(last_drop!));
  assert.equal(after.reconnects, 0);
  assert.match(await site.get("/metrics"), /^saguin_bridge_stopped\{bridge="up"\} 1$/m);
  await site.said(/a bridge has stopped and needs a person.*far\/log.*max_message_size/);
  await until("its PUBACK", () => peer.all("puback").some(({ messageId }) => messageId === 11));
});

Deno.test("with local_user the ACL file judges what comes in", async () => {
  using peer = new ScriptedPeer();
  await using site = await BridgeSite.start({
    users: ["far"],
    acl: acl({ far: ["{channel: orders, allow: [write]}"] }),
    bridges: { up: to(peer, [rule("in", "#")], { local_user: "far" }) },
  });
  await site.bridge();
  peer.deliver(1, "orders/a", "x");
  peer.deliver(2, "log/a", "x");
  assert.match((await site.bridge(({ retries }) => retries > 0)).reason!, /^log\/a: no grant/);
  assert.equal((await peer.got("puback", 1)).length, 1);
});

Deno.test("D18.7 at a peer of MQTT 3.1.1 a filter is subscribed once, and undone with its rule", async () => {
  using peer = new ScriptedPeer();
  peer.highestLevel = 4;
  peer.onSubscribe = (filter) => filter === "b" ? 0x80 : 1;
  const plan = (...filters: string[]) => ({
    bridges: { up: to(peer, filters.map((filter) => rule("in", filter))) },
  });
  await using site = await BridgeSite.start(plan("a/x", "a/#", "b"));
  const { protocol, rules } = await site.bridge(({ retries }) => retries >= 2);
  assert.deepEqual([protocol, ...rules.map(({ reason }) => !reason)], ["3.1.1", true, true, false]);
  peer.onSubscribe = () => 1;
  await site.bridge(({ reason }) => reason === null);
  await site.broker.stop();
  await site.crash(plan("a/#", "c"));
  assert.deepEqual((await peer.got("unsubscribe", 1))[0].unsubscriptions, ["b"]);
  const asked = peer.all("subscribe").map(({ subscriptions: [{ topic }] }) => topic);
  assert.deepEqual(asked.filter((filter) => filter !== "b"), ["a/#", "c"]);
  peer.connack = { sessionPresent: false };
  peer.cut();
  await peer.got("subscribe", asked.length + 2);
  await site.said(/has lost its session/);
});
