import assert from "node:assert/strict";
import * as amqp from "./support/amqp_bytes.ts";
import { AmqpHouse } from "./support/house.ts";
import { persistent, withQueues } from "./support/shortcuts.ts";

const durable = { durable: true };

Deno.test("a NUL is refused in the name of a durable queue or exchange, and in no other", async () => {
  await using house = await AmqpHouse.open({ provider: "sqlite" });
  for (
    const declare of [
      (options) => amqp.queueDeclare(1, "a\0", options),
      (options) => amqp.exchangeDeclare(1, "a\0b", "direct", options),
    ]
  ) {
    using client = await house.client();
    await client.send(declare(durable));
    await client.expectChannelClose(406);
    using other = await house.client();
    await other.send(declare({}));
    assert.match((await other.next()).name, /declare-ok/);
  }
});

Deno.test("routing keys and binding keys keep a NUL over a restart", async () => {
  await using house = await AmqpHouse.open({ provider: "sqlite" });
  const send = (key) => amqp.publish(1, "amq.direct", key, key, { properties: amqp.PERSISTENT });
  using before = await withQueues(house, { orders: {} });
  await before.call(amqp.queueBind(1, "orders", "amq.direct", "é\0b"), "bind-ok");
  await before.call(send("é\0b"), "ack");
  await house.restart();
  using after = await withQueues(house);
  assert.equal((await after.get("orders", true)).key, "é\0b");
  for (const key of ["é", "é\0b"]) await after.call(send(key), "ack");
  assert.deepEqual(await after.drain("orders"), ["é\0b"]);
});

Deno.test("a queue that was stored with a NUL has its cut name, unless that is taken", async () => {
  await using house = await AmqpHouse.open({ provider: "sqlite" });
  const names = ["orders!", "jobs", "jobs!"];
  using before = await withQueues(house, Object.fromEntries(names.map((name) => [name, {}])));
  for (const name of names) await before.call(persistent(name, name), "ack");
  house.execute("UPDATE amqp_queue SET name = rtrim(name, '!') || char(0) WHERE name LIKE '%!'");
  await house.restart();
  using after = await withQueues(house, { orders: {}, jobs: {}, "jobs\0": {} });
  assert.deepEqual(await after.drain("orders"), ["orders!"]);
  assert.deepEqual(await after.drain("jobs"), ["jobs"]);
  assert.deepEqual(await after.drain("jobs\0"), ["jobs!"]);
});
