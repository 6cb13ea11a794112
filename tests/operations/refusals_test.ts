import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { Guarded } from "../support/guarded.ts";
import { WireClient } from "../support/wire.ts";
import { OperationsHouse } from "./house.ts";

Deno.test("refused publishes are counted by client, and the last hundred refusals are kept", async () => {
  await using ops = await OperationsHouse.open({ limits: "max_topic_levels: 2" });
  using client = await ops.house.client({ clientId: "c" });
  for (let i = 0; i < 120; i++) await client.publish({ topic: `a/b/${i}` });
  await client.publish({ topic: "a/b/119" });
  await client.subscribe({ subscriptions: [{ filter: "$SYS/#" }] });
  await client.expectSuback(1, [0x87]);
  const { recent, publishes: { clients: [publisher] } } = await ops.json("refused");
  assert.deepEqual([publisher.client_id, publisher.count], ["c", 121]);
  assert.equal(recent.length, 100);
  assert.deepEqual([recent[0].what, recent[0].topic], ["subscription", "$SYS/#"]);
  assert.deepEqual(recent[1], {
    what: "publish",
    client_id: "c",
    user: "",
    topic: "a/b/119",
    reason: "topic name invalid",
    detail: "the topic has more levels than limits.max_topic_levels (2)",
    count: 2,
    last_seen: "2026-01-02T03:04:05Z",
  });
});

Deno.test("a packet over max_message_size is logged once with client, topic and limit, then counted", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { provider: "memory", limits: "max_message_size: 1KiB" })
  );
  for (let i = 0; i < 3; i++) {
    using camera = await WireClient.connected(broker.port, { clientId: "camera", level: 4 });
    await camera.publish({ topic: "door/picture", payload: "x".repeat(2_000 + i) });
    await camera.expectClose();
  }
  await broker.stop();
  const lines = broker.lines.filter((line) => line.includes("too large"));
  assert.equal(lines.length, 2);
  assert.match(lines[0], /client=camera .*max_message_size \(1024\)" topic=door\/picture/);
  assert.match(lines[1], / times=2$/);
});

Deno.test("a refused publish names its user, at QoS 0 too", async () => {
  await using guarded = await Guarded.start({ users: ["ann"] });
  using client = await guarded.client("ann");
  await client.publish({ topic: "$saguin/nowhere" });
  await guarded.broker.line(/refused a publish.* user=ann/);
});
