/** What the arguments of a queue do over time and over a crash. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import {
  deadTo,
  holds,
  persistent,
  propertiesIn,
  reject,
  storedMessages,
  withQueues,
} from "../support/shortcuts.ts";

Deno.test("a declare, a get and a consumer are use; without any a queue with x-expires goes", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: { "x-expires": 1_000 } });
  for (const use of [() => client.declare("q", { passive: true }), () => client.get("q")]) {
    await house.time.pass(999);
    await use();
  }
  await house.time.pass(999);
  await client.call(amqp.consume(1, "q", { tag: "c" }), "consume-ok");
  await house.time.pass(5_000);
  await client.call(amqp.cancel(1, "c"), "cancel-ok");
  await using later = await house.killed(60_000);
  for (const each of [house, later]) {
    await each.time.pass(999);
    assert.ok(each.amqp.host.queues.has("q"));
    await each.time.pass(1);
    await each.amqp.host.changed();
    assert.deepEqual(each.rows("SELECT name FROM amqp_queue"), []);
  }
});

Deno.test("the time to live runs on while the broker is down", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, {
    q: { "x-message-ttl": 9_000, ...deadTo("dead") },
    dead: {},
  });
  for (const expiration of ["20000", "6000", "2000", "1000"]) {
    await client.call(persistent("q", expiration, { expiration }), "ack");
  }
  await using later = await house.killed(5_000);
  await holds(later, "dead", 2);
  await later.time.pass(3_999);
  await holds(later, "dead", 3);
  assert.deepEqual(storedMessages(later), ["q:20000", "dead:1000", "dead:2000", "dead:6000"]);
  await later.time.pass(1);
  await holds(later, "dead", 4);
});

Deno.test("waiting messages cost no timer and no read until one is due, and then only that one", async () => {
  const count = 5_000;
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: deadTo("dead"), dead: {} });
  await client.send(
    ...Array.from(
      { length: count },
      (_, i) => persistent("q", `${i}`, { expiration: `${100_000 + count - i}` }),
    ),
  );
  await holds(house, "q", count);
  await using later = await house.killed();
  const { store, timers } = later.amqp.host;
  const [read, after] = [store.read.bind(store), timers.after.bind(timers)];
  const cost = { read: 0, timers: 0 };
  store.read = (queue, seqs) => (cost.read += seqs.length, read(queue, seqs));
  timers.after = (
    ms,
    fire,
  ) => (cost.timers += Number(/src\/amqp\//.test(new Error().stack!)), after(ms, fire));
  await later.time.pass(100_000);
  assert.deepEqual(cost, { read: 0, timers: 0 });
  await later.time.pass(1);
  await holds(later, "dead", 1);
  assert.deepEqual(cost, { read: 1, timers: 1 });
  assert.equal(storedMessages(later).at(-1), `dead:${count - 1}`);
});

Deno.test("a quorum queue stores every message, and its delivery count outlives a crash", async () => {
  await using house = await AmqpHouse.open();
  const q = { "x-queue-type": "quorum", "x-delivery-limit": 2, ...deadTo("dead") };
  using client = await withQueues(house, { q, dead: {} });
  await client.call(amqp.publish(1, "", "q", "transient"), "ack");
  await reject(client, "q", true);
  await reject(client, "q", true);
  await using later = await house.killed();
  using again = await later.client();
  assert.deepEqual(propertiesIn(await reject(again, "q", true)), {
    headers: { "x-delivery-count": 2 },
  });
  assert.deepEqual(storedMessages(later), ["dead:transient"]);
});

Deno.test("priorities, internal exchanges and bindings between exchanges outlive a crash", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: { "x-max-priority": 3 } });
  await client.call(
    amqp.exchangeDeclare(1, "x", "headers", { durable: true, internal: true }),
    "exchange.declare-ok",
  );
  await client.call(amqp.exchangeBind(1, "x", "amq.fanout"), "exchange.bind-ok");
  await client.call(amqp.queueBind(1, "q", "x", "", { args: { a: 1 } }), "bind-ok");
  for (const priority of [1, 3, 0, 9]) {
    await client.call(persistent("q", `${priority}`, { priority }), "ack");
  }
  await using later = await house.killed();
  using again = await later.client();
  for (const a of [1, 2]) {
    await again.send(
      amqp.publish(1, "amq.fanout", "", `a=${a}`, { properties: { priority: 2, headers: { a } } }),
    );
  }
  assert.deepEqual(await again.drain("q"), ["3", "9", "a=1", "1", "0"]);
  await again.send(amqp.publish(1, "x", "", ""));
  await again.expectChannelClose(403);
});

Deno.test("reject-publish counts what is being stored, less what consumers have room for", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, {
    q: { "x-max-length": 1, "x-overflow": "reject-publish" },
  });
  using worker = await house.client();
  await worker.call(amqp.qos(1, 2), "qos-ok");
  await worker.call(amqp.consume(1, "q"), "consume-ok");
  await client.send(...[..."abcd"].map((body) => persistent("q", body)));
  while ((await client.expect("ack")).delivery < 3);
  await client.expect("nack");
  assert.deepEqual(storedMessages(house), ["q:a", "q:b", "q:c"]);
});
