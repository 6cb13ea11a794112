/** A refusal on one side of the crossing does on the other what the publisher was told. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";

Deno.test("a full AMQP queue refuses QoS 1, and keeps no QoS 0 publish from MQTT subscribers", async () => {
  await using site = await AmqpHouse.open({ amqp: "max_ready: 1" });
  using client = await site.client();
  await client.declare("q", { durable: true });
  await client.call(amqp.queueBind(1, "q", "amq.topic", "t"), "bind-ok");
  using writer = await site.house.client({ clientId: "writer" });
  await published(writer, "t", "fills");
  using reader = await site.house.client({ clientId: "reader" });
  await subscribed(reader, "t");
  await writer.publish({ topic: "t", payload: "refused", qos: 1, packetId: 9 });
  await writer.expectPuback(9, 0x97);
  await published(writer, "t", "live", { qos: 0 });
  await taken(reader, "t", "live");
});

Deno.test("a publish that a channel on another provider fails leaves no row in its queue", async () => {
  await using site = await AmqpHouse.open({
    otherProviders: () => "other: {type: memory, snapshot_dir: none}",
    channels: "log: {type: append, storage: other}",
  });
  using client = await site.client();
  await client.declare("q", { durable: true });
  await client.call(amqp.queueBind(1, "q", "amq.topic", "log.#"), "bind-ok");
  await client.call(amqp.confirmSelect(1), "select-ok");
  site.house.providers.get("other")!.submit = (entry) =>
    queueMicrotask(() => entry.settled(new StorageFailure("failed", "a test lets it fail")));
  await client.send(amqp.publish(1, "amq.topic", "log.t", "x", { properties: amqp.PERSISTENT }));
  await client.expect("nack");
  await site.restart();
  using later = await site.client();
  assert.deepEqual(await later.drain("q"), []);
});

Deno.test("a refused AMQP publish is listed once, with its exchange and key", async () => {
  await using site = await AmqpHouse.open();
  using client = await site.client();
  await client.send(amqp.publish(1, "nowhere", "orders", "x"));
  await client.expect("channel.close");
  const listed = site.house.counters.recentRefusals.newestFirst();
  assert.deepEqual(listed.map(({ what, topic, count }) => [what, topic, count]), [
    ["publish", "nowhere orders", 1],
  ]);
});
