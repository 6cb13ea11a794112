/** Dead letters where something is in their way. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { until } from "../../support/wait.ts";
import {
  deadTo,
  declareAll,
  holds,
  persistent,
  propertiesIn,
  reject,
  setPolicy,
  storedMessages,
  withQueues,
} from "../support/shortcuts.ts";

Deno.test("A63 a dead letter that cannot be stored stays where it was, and goes later", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: deadTo("dead"), dead: {} });
  await client.call(persistent("q", "m"), "ack");
  const { store } = house.amqp.host;
  const { settle } = store;
  store.settle = () => Promise.reject(new StorageFailure("failed", "the card"));
  await reject(client, "q");
  assert.deepEqual(storedMessages(house), ["q:m"]);
  assert.deepEqual(await client.drain("dead"), []);
  store.settle = settle;
  await house.time.pass(2_000);
  await holds(house, "dead", 1);
  assert.deepEqual(storedMessages(house), ["dead:m"]);
});

Deno.test("A64 at-least-once keeps a letter that no queue takes, without holding up the next", async () => {
  await using house = await AmqpHouse.open();
  const once = { "x-queue-type": "quorum", "x-dead-letter-exchange": "amq.direct" };
  using client = await withQueues(house, {
    q: { ...once, "x-dead-letter-strategy": "at-least-once" },
    once,
    dead: {},
  });
  await client.call(amqp.queueBind(1, "dead", "amq.direct", "known"), "bind-ok");
  await client.call(persistent("once", "dropped"), "ack");
  await client.call(persistent("q", "waits"), "ack");
  await client.call(persistent("q", "passes", { headers: { CC: ["known"] } }), "ack");
  for (const queue of ["once", "q", "q"]) await reject(client, queue);
  assert.deepEqual(storedMessages(house), ["q:waits", "dead:passes"]);
  assert.equal(house.amqp.host.counters.deadLettersDropped, 1);
  await client.call(amqp.queueBind(1, "dead", "amq.direct", "q"), "bind-ok");
  await house.time.pass(2_000);
  await holds(house, "dead", 2);
});

Deno.test("A64 max_ready drops no dead letter: it waits, and its own queue fills", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_ready: 1" });
  using client = await withQueues(house, { q: deadTo("dead"), dead: {} });
  for (const body of "abc") {
    await client.call(persistent("q", body), "ack");
    await reject(client, "q");
  }
  await client.call(persistent("q", "d"), "nack");
  assert.deepEqual(await client.drain("dead"), ["a", "b"]);
  await house.time.pass(2_000);
  await holds(house, "dead", 1);
});

Deno.test("A63 what expired just before its queue does still arrives", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { dead: {} });
  await declareAll(client, { q: { ...deadTo("dead"), "x-message-ttl": 999, "x-expires": 1_000 } });
  await client.send(...Array.from({ length: 5_000 }, () => persistent("q", "m")));
  await holds(house, "q", 5_000);
  await using later = await house.killed();
  await later.time.leap(1_000);
  await holds(later, "dead", 5_000);
  assert.ok(!later.amqp.host.queues.has("q"));
});

Deno.test("A63 a provider that delayed messages have filled is emptied by their consumer", async () => {
  await using house = await AmqpHouse.open({
    providerKeys: "max_bytes: 1MiB",
    limits: "max_message_size: 16KiB",
  });
  using client = await house.client({ properties: {} });
  await client.call(amqp.confirmSelect(1), "select-ok");
  await declareAll(client, { wait: { ...deadTo("work"), "x-message-ttl": 1_000 }, work: {} });
  let left = -1;
  do {
    left++;
    await client.send(persistent("wait", "x".repeat(1_950)));
  } while ((await client.next()).name === "ack");
  await until("every message to arrive", async () => {
    await house.time.pass(2_000);
    return (left -= (await client.drain("work")).length) === 0;
  });
});

Deno.test("A63 headers that the broker cannot read or did not write are carried along", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: deadTo("dead"), dead: {} });
  const noText = amqp.join([2, 0xc3, 0x28], amqp.field(1));
  const headers = amqp.join(noText, amqp.short("x-death"), amqp.field([1, { count: "many" }]));
  const header = amqp.contentHeader(1, 0, amqp.join(amqp.u16(0x2000), amqp.long(headers)));
  await client.call(amqp.join(amqp.publishMethod(1, "", "q"), header), "ack");
  await reject(client, "q");
  assert.deepEqual((await client.get("dead")).properties!.slice(-noText.length), noText);
});

Deno.test("A63 a dead letter goes by its BCC keys too, after a crash, and no consumer sees them", async () => {
  await using before = await AmqpHouse.open();
  const dlx = (name: string) => ({ "x-dead-letter-exchange": name });
  using sender = await withQueues(before, {
    q: dlx("amq.direct"),
    next: dlx("amq.topic"),
    last: {},
  });
  await sender.call(amqp.queueBind(1, "next", "amq.direct", "blind"), "bind-ok");
  await sender.call(amqp.queueBind(1, "last", "amq.topic", "blind"), "bind-ok");
  await sender.call(persistent("q", "m", { headers: { BCC: ["blind"] } }), "ack");
  await using house = await before.killed();
  using client = await withQueues(house);
  for (const queue of ["q", "next", "last"]) {
    assert.doesNotMatch(JSON.stringify(propertiesIn(await reject(client, queue))), /blind/);
  }
});

Deno.test("A81 a client's own x-death drops no message, and a loop without a client still ends", async () => {
  await using house = await AmqpHouse.open();
  const passesTo = (queue: string) => ({ ...deadTo(queue), "x-message-ttl": 0 });
  using client = await withQueues(house, {
    first: passesTo("second"),
    second: passesTo("work"),
    work: {},
    ping: passesTo("pong"),
    pong: passesTo("ping"),
  });
  const deaths = ["first", "second", "work"].map((queue) => ({ queue, reason: "expired" }));
  for (const count of [1, -1, "many", 2n ** 63n - 1n]) {
    const headers = { "x-death": deaths.map((death) => ({ ...death, count })) };
    await client.call(persistent("first", "m", { headers }), "ack");
    await holds(house, "work", 1);
    assert.deepEqual(await client.drain("work"), ["m"]);
  }
  const { counters } = house.amqp.host;
  assert.equal(counters.deadLettersDropped, 0);
  await client.call(persistent("ping", "m"), "ack");
  await until("the loop to end", () => counters.deadLettersDropped === 1);
});

Deno.test("a waiting dead letter outlives a change or the deletion of its policy", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: { "x-queue-type": "quorum" }, dead: {} });
  const exchange = { "dead-letter-exchange": "amq.direct" };
  await setPolicy(house, { ...exchange, "dead-letter-strategy": "at-least-once" });
  await client.call(persistent("q", "m"), "ack");
  await reject(client, "q");
  for (const definition of [exchange, undefined]) {
    await setPolicy(house, definition);
    await house.time.pass(2_000);
    await house.amqp.host.deadLetters.of(house.amqp.host.queues.get("q")!);
    assert.deepEqual(storedMessages(house), ["q:m"]);
  }
  await client.call(amqp.queueBind(1, "dead", "amq.direct", "q"), "bind-ok");
  await house.time.pass(2_000);
  await holds(house, "dead", 1);
  assert.deepEqual(storedMessages(house), ["dead:m"]);
});

Deno.test("no consumer sees BCC after the dead-letter policy is deleted, nor after a crash", async () => {
  await using before = await AmqpHouse.open();
  using sender = await withQueues(before, { q: {} });
  await setPolicy(before, { "dead-letter-exchange": "amq.direct" });
  await sender.call(persistent("q", "m", { headers: { BCC: ["blind"], seen: "yes" } }), "ack");
  await setPolicy(before, undefined);
  await using after = await before.killed();
  for (const house of [before, after]) {
    using client = await house.client();
    assert.deepEqual(propertiesIn(await client.get("q")).headers, { seen: "yes" });
  }
});
