/** Queues: declaring, exclusivity, deletion, the bound. */
import assert from "node:assert/strict";
import { ReadyEntries } from "../../../src/amqp/queues/ready_entries.ts";
import { seeded } from "../../support/random.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { QueueEntry } from "../../../src/amqp/queues/entry.ts";
import type { ConsumerSource } from "../../../src/amqp/queues/source.ts";

Deno.test("a name we make begins amq.gen- and is never the same", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  const names = new Set<string>();
  for (let i = 0; i < 20; i++) names.add((await client.declare("", { exclusive: true })).queue);
  assert.equal(names.size, 20);
  for (const name of names) assert.match(name, /^amq\.gen-[A-Za-z0-9_-]{22,}$/);
  await client.send(amqp.queueDeclare(1, "amq.mine"));
  await client.expectChannelClose(403);
});

Deno.test("an empty name is the last queue of the channel, and its key in a binding", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client({ channels: 2 });
  for (
    const bytes of [
      amqp.queueBind(2, "", "amq.direct"),
      amqp.queueUnbind(2, "", "amq.direct"),
      amqp.consume(2, ""),
      amqp.get(2, ""),
      amqp.queuePurge(2, ""),
      amqp.queueDelete(2, ""),
      amqp.queueDeclare(2, "", { passive: true }),
    ]
  ) {
    await client.send(bytes);
    await client.expectChannelClose(404, 2);
    await client.openChannel(2);
  }
  const { queue } = await client.declare("", { exclusive: true });
  await client.call(amqp.queueBind(1, "", "amq.direct"), "bind-ok");
  await client.send(amqp.publish(1, "amq.direct", queue, "m"));
  assert.equal(text(await client.get("")), "m");
  assert.equal(
    (await client.call(amqp.queueDeclare(1, "", { passive: true }), "queue.declare-ok"))
      .queue,
    queue,
  );
  assert.equal((await client.call(amqp.queueDelete(1, ""), "queue.delete-ok")).messages, 0);
});

Deno.test("A35 declaring again: counts, and what has to be the same", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q", { durable: true, args: { "x-queue-type": "classic" } });
  await client.send(amqp.publish(1, "", "q", "a"), amqp.publish(1, "", "q", "b"));
  await client.get("q");
  await client.call(amqp.qos(1, 1), "qos-ok");
  await client.call(amqp.consume(1, "q", { tag: "c" }), "consume-ok");
  await client.expect("deliver");
  await client.send(amqp.publish(1, "", "q", "c"));
  const { messages, consumers } = await client.declare("q", { durable: true });
  assert.deepEqual({ messages, consumers }, { messages: 1, consumers: 1 });
  assert.equal((await client.declare("q", { passive: true })).messages, 1);
  const cases: [amqp.QueueDeclare, RegExp][] = [
    [{}, /arg 'durable' for queue 'q' in vhost '\/': received 'false' but current is 'true'/],
    [{ durable: true, autoDelete: true }, /arg 'auto_delete'/],
    [{ durable: true, args: { "x-expires": 5 } }, /arg 'x-expires'.*received '5'/],
  ];
  for (const [options, says] of cases) {
    await client.send(amqp.queueDeclare(1, "q", options));
    assert.match((await client.expectChannelClose(406)).text, says);
    await client.openChannel(1);
  }
  await client.send(amqp.queueDeclare(1, "nothing", { passive: true }));
  assert.equal(
    (await client.expectChannelClose(404)).text,
    "NOT_FOUND - no queue 'nothing' in vhost '/'",
  );
});

Deno.test("no-wait gives no answer, an exception all the same", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.send(
    amqp.queueDeclare(1, "q", { noWait: true }),
    amqp.exchangeDeclare(1, "x", "fanout", { noWait: true }),
    amqp.queueBind(1, "q", "x", "", { noWait: true }),
    amqp.consume(1, "q", { tag: "c", noWait: true }),
    amqp.confirmSelect(1, true),
    amqp.publish(1, "x", "", "m"),
  );
  const names = new Set([(await client.next()).name, (await client.next()).name]);
  assert.deepEqual(names, new Set(["ack", "deliver"]));
  await client.send(amqp.cancel(1, "c", true), amqp.exchangeDelete(1, "x", { noWait: true }));
  await client.send(amqp.queueDeclare(1, "nothing", { passive: true, noWait: true }));
  await client.expectChannelClose(404);
});

Deno.test("an exclusive queue is its connection's alone, and goes with it", async () => {
  await using house = await AmqpHouse.open();
  using owner = await house.client();
  using other = await house.client();
  await owner.declare("mine", { exclusive: true, durable: true });
  await owner.declare("mine", { exclusive: true, durable: true });
  await owner.declare("mine", { passive: true });
  assert.deepEqual(house.rows("SELECT * FROM amqp_queue"), [], "it is never stored");
  for (
    const bytes of [
      amqp.queueDeclare(1, "mine", { exclusive: true, durable: true }),
      amqp.queueDeclare(1, "mine", { passive: true }),
      amqp.queueBind(1, "mine", "amq.direct", "k"),
      amqp.queueUnbind(1, "mine", "amq.direct", "k"),
      amqp.consume(1, "mine"),
      amqp.get(1, "mine"),
      amqp.queuePurge(1, "mine"),
      amqp.queueDelete(1, "mine"),
    ]
  ) {
    await other.send(bytes);
    await other.expectChannelClose(405);
    await other.openChannel(1);
  }
  await other.send(amqp.publish(1, "", "mine", "from another"));
  assert.deepEqual(await owner.drain("mine"), ["from another"]);
  await owner.send(amqp.queueDeclare(1, "mine", { durable: true }));
  await owner.expectChannelClose(405);
  await owner.close();
  await other.send(amqp.queueDeclare(1, "mine", { passive: true }));
  await other.expectChannelClose(404);
});

Deno.test("auto-delete goes with its last consumer, however that goes", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client({ channels: 2 });
  const gone = async (name: string) => {
    await client.send(amqp.queueDeclare(1, name, { passive: true }));
    await client.expectChannelClose(404);
    await client.openChannel(1);
  };
  await client.declare("q", { autoDelete: true, durable: true });
  assert.equal((await client.get("q")).name, "get-empty");
  await client.declare("q", { passive: true });
  await client.call(amqp.consume(1, "q", { tag: "a" }), "consume-ok");
  await client.call(amqp.consume(2, "q", { tag: "a" }), "consume-ok");
  await client.call(amqp.cancel(1, "a"), "cancel-ok");
  await client.declare("q", { passive: true });
  await client.call(amqp.cancel(2, "a"), "cancel-ok");
  await gone("q");
  await client.declare("r", { autoDelete: true });
  await client.call(amqp.consume(2, "r"), "consume-ok");
  await client.call(amqp.channelClose(2), "channel.close-ok");
  await gone("r");
  using other = await house.client();
  await other.declare("s", { autoDelete: true });
  await other.call(amqp.consume(1, "s"), "consume-ok");
  other.cut();
  await house.connections(1);
  await gone("s");
  assert.deepEqual(house.rows("SELECT * FROM amqp_queue"), []);
});

Deno.test("a durable auto-delete queue waits for its first consumer again after a restart", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q", { autoDelete: true, durable: true });
  await using after = await house.killed();
  using other = await after.client();
  await other.declare("q", { autoDelete: true, durable: true });
  await other.call(amqp.consume(1, "q", { tag: "c" }), "consume-ok");
  await other.call(amqp.cancel(1, "c"), "cancel-ok");
  await other.send(amqp.queueDeclare(1, "q", { passive: true }));
  await other.expectChannelClose(404);
});

Deno.test("delete and purge: what they look at, and what they answer", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q", { durable: true });
  const put = (body: string) => amqp.publish(1, "", "q", body, { properties: amqp.PERSISTENT });
  await client.send(put("a"), put("b"), put("c"));
  const out = await client.get("q");
  assert.equal((await client.call(amqp.queuePurge(1, "q"), "purge-ok")).messages, 2);
  assert.deepEqual(house.rows("SELECT seq FROM amqp_msg").length, 1, "the unacked one stays");
  await client.send(put("d"));
  await client.send(amqp.queueDelete(1, "q", { ifEmpty: true }));
  assert.match((await client.expectChannelClose(406)).text, /not empty/);
  await client.openChannel(1);
  await client.call(amqp.consume(1, "q", { tag: "c" }), "consume-ok");
  const redelivered = await client.expect("deliver");
  await client.expect("deliver");
  await client.send(amqp.queueDelete(1, "q", { ifUnused: true }));
  assert.match((await client.expectChannelClose(406)).text, /in use/);
  await client.openChannel(1);
  assert.equal(text(redelivered), text(out));
  const held = await client.get("q");
  const { messages } = await client.call(amqp.queueDelete(1, "q"), "queue.delete-ok");
  assert.equal(messages, 1, "ready messages only");
  assert.deepEqual(house.rows("SELECT * FROM amqp_msg"), []);
  await client.send(amqp.ack(1, held.delivery));
  assert.equal((await client.call(amqp.queueDelete(1, "q"), "queue.delete-ok")).messages, 0);
  await client.send(amqp.queuePurge(1, "q"));
  await client.expectChannelClose(404);
});

Deno.test("a consumer hears that its queue is gone, if it said it wants to", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  using plain = await house.client({ properties: {} });
  using other = await house.client();
  await client.declare("q");
  await client.call(amqp.consume(1, "q", { tag: "c" }), "consume-ok");
  await plain.call(amqp.consume(1, "q", { tag: "d" }), "consume-ok");
  await other.call(amqp.queueDelete(1, "q"), "queue.delete-ok");
  const cancelled = await client.expect("cancel");
  assert.deepEqual([cancelled.tag, cancelled.noWait], ["c", true]);
  await plain.expectSilence();
  assert.equal((await client.call(amqp.cancel(1, "c"), "cancel-ok")).tag, "c");
  assert.equal((await client.call(amqp.cancel(1, "never"), "cancel-ok")).tag, "never");
});

Deno.test("at max_ready a publish is refused aloud, and nothing that was confirmed goes", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_ready: 3" });
  using client = await house.client({ channels: 2 });
  await client.declare("q", { durable: true });
  await client.call(amqp.confirmSelect(1), "select-ok");
  const publish = (channel: number, body: string) =>
    amqp.publish(channel, "", "q", body, { properties: amqp.PERSISTENT });
  for (let i = 1; i <= 5; i++) await client.call(publish(1, `m${i}`), i <= 3 ? "ack" : "nack");
  await client.send(publish(2, "without confirms"));
  assert.match(
    (await client.expectChannelClose(406, 2)).text,
    /'q' is full, by broker.amqp.max_ready/,
  );
  assert.equal(
    house.house.lines("an AMQP queue is full and refuses messages")[0].fields.queue,
    "q",
  );
  assert.equal(house.rows("SELECT count(*) AS n FROM amqp_msg")[0].n, 3);
  assert.deepEqual(await client.drain("q"), ["m1", "m2", "m3"]);
  await client.call(publish(1, "room again"), "ack");
});

Deno.test("a burst above x-max-length keeps its newest, in memory and on disk", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q", { durable: true, args: { "x-max-length": 4 } });
  await client.call(amqp.confirmSelect(1), "select-ok");
  const burst = Array.from(
    { length: 30 },
    (_, i) => amqp.publish(1, "", "q", `m${i}`, { properties: amqp.PERSISTENT }),
  );
  await client.send(...burst);
  for (let confirmed = 0; confirmed < 30;) confirmed = (await client.expect("ack")).delivery;
  await using after = await house.killed();
  for (const each of [house, after]) {
    using other = await each.client();
    assert.deepEqual(await other.drain("q"), ["m26", "m27", "m28", "m29"]);
    assert.equal(each.amqp.host.queues.get("q")!.dropped, 26);
  }
});

Deno.test("max_ready_bytes: a message alone above it stays", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_ready_bytes: 1000" });
  using client = await house.client();
  await client.declare("q");
  const body = (character: string, size: number) =>
    amqp.publish(1, "", "q", character.repeat(size));
  await client.send(body("a", 400), body("b", 400), body("c", 400));
  assert.deepEqual((await client.drain("q")).map((each) => each[0]), ["a", "b"]);
  await client.send(body("d", 5_000));
  await client.send(body("e", 10));
  assert.deepEqual((await client.drain("q")).map((each) => each[0]), ["d"]);
  await client.send(body("f", 5_000));
  assert.deepEqual((await client.drain("q")).map((each) => each.length), [5_000]);
});

Deno.test("requeue drops nothing, the next publish is refused", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_ready: 2" });
  using client = await house.client();
  await client.declare("q");
  await client.send(amqp.publish(1, "", "q", "a"), amqp.publish(1, "", "q", "b"));
  const [a, b] = [await client.get("q"), await client.get("q")];
  await client.send(amqp.publish(1, "", "q", "c"), amqp.publish(1, "", "q", "d"));
  await client.send(amqp.nack(1, b.delivery, { multiple: true }));
  assert.equal((await client.declare("q")).messages, 4);
  await client.send(amqp.publish(1, "", "q", "e"));
  assert.deepEqual(await client.drain("q"), ["a", "b", "c", "d"]);
  assert.equal(text(a), "a");
});

Deno.test("max_objects counts queues, exchanges and bindings; one more is 506", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_objects: 3" });
  using client = await house.client();
  await client.declare("q");
  await client.call(amqp.exchangeDeclare(1, "x", "fanout"), "exchange.declare-ok");
  await client.call(amqp.queueBind(1, "q", "x"), "bind-ok");
  await client.declare("q");
  for (
    const bytes of [
      amqp.queueDeclare(1, "r"),
      amqp.exchangeDeclare(1, "y", "fanout"),
      amqp.queueBind(1, "q", "amq.topic", "k"),
    ]
  ) {
    using another = await house.client();
    await another.send(bytes);
    assert.match((await another.expectClose(506)).text, /max_objects/);
  }
  await client.call(amqp.queueUnbind(1, "q", "x"), "unbind-ok");
  await client.declare("r");
});

Deno.test("one queue declared by many connections at once is one queue and one row", async () => {
  await using house = await AmqpHouse.open();
  const clients = await Promise.all(Array.from({ length: 8 }, () => house.client()));
  await Promise.all(clients.map((client) => client.declare("q", { durable: true })));
  assert.equal(house.rows("SELECT count(*) AS n FROM amqp_queue")[0].n, 1);
  await Promise.all(
    clients.map((client) => client.call(amqp.queueDelete(1, "q"), "queue.delete-ok")),
  );
  assert.equal(house.rows("SELECT count(*) AS n FROM amqp_queue")[0].n, 0);
  await clients[0].declare("q", { durable: true });
  for (const client of clients) client.cut();
});

Deno.test("ready entries keep their order whatever comes back, comes new or expires", () => {
  const random = seeded("ready entries");
  const seqs = (entries: Iterable<QueueEntry>) => [...entries].map(({ seq }) => seq);
  for (let round = 0; round < 100; round++) {
    const ready = new ReadyEntries();
    const model: QueueEntry[] = [];
    const out: QueueEntry[] = [];
    let next = 0;
    const push = () => {
      const entry = new QueueEntry(
        {} as ConsumerSource,
        ++next,
        next,
        false,
        random.below(1 + round % 3) * 2,
      );
      entry.state = "ready";
      ready.push(entry);
      model.push(entry);
    };
    const expire = () => {
      const [entry] = model.splice(random.below(model.length), 1);
      entry.state = "gone";
      ready.strike(entry);
    };
    // Enough to have the places of what expired given back.
    if (round < 3) {
      while (model.length < 3_000) push();
      while (model.length > 50) expire();
    }
    for (let step = 0; step < 200; step++) {
      const move = step === 0 ? 0 : random.below(20);
      if (move < 10) push();
      else if (move < 16) {
        assert.equal(ready.shift(), model[0]);
        out.push(...model.splice(0, 1));
      } else if (move < 18) {
        const back = out.splice(random.below(out.length + 1));
        ready.merge(back);
        model.push(...back);
      } else if (model.length > 0) expire();
      model.sort((a, b) => b.priority - a.priority || a.seq - b.seq);
      assert.equal(ready.count, model.length);
      assert.equal(ready.bytes, model.reduce((sum, { bytes }) => sum + bytes, 0));
      assert.equal(seqs(ready).join(), seqs(model).join());
    }
    assert.deepEqual(seqs(ready.clear()), seqs(model));
  }
});
