/** Properties, requests and bounds between MQTT 5 and AMQP. */
import assert from "node:assert/strict";
import { forAnotherBroker } from "../../../src/broker/peers/origin_times.ts";
import { labelled } from "../../../src/broker/peers/relays.ts";
import { newMessage } from "../../../src/storage/record.ts";
import { published } from "../../support/clients.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import { utf8 } from "../../auth/support.ts";
import { text } from "../support/client.ts";
import { holds, propertiesIn, withQueues } from "../support/shortcuts.ts";

/** An AMQP client whose queue `q` takes `up/#`, and an MQTT client that takes `down/#`. */
async function pair(house: AmqpHouse) {
  const worker = await withQueues(house, { q: {} });
  await worker.call(amqp.queueBind(1, "q", "amq.topic", "up.#"), "bind-ok");
  const device = await house.house.client();
  await device.subscribe({ packetId: 1, subscriptions: [{ filter: "down/#", qos: 0 }] });
  await device.expectSuback(1, [0]);
  return { worker, device, [Symbol.dispose]: () => (worker.cut(), device.close()) };
}

Deno.test("an MQTT request keeps its properties, and is answered as any AMQP request is", async () => {
  await using house = await AmqpHouse.open();
  using both = await pair(house);
  const { worker, device } = both;
  await device.publish({
    topic: "up/ask",
    payload: "?",
    properties: {
      contentType: "text/plain",
      responseTopic: "down/v1.2",
      correlationData: utf8("c-1"),
      messageExpiry: 30,
      userProperties: [["site", "hall"], ["tag", "a"], ["tag", "b"], ["CC", "q"]],
    },
  });
  await holds(house, "q", 1);
  assert.deepEqual(propertiesIn(await worker.get("q")), {
    content_type: "text/plain",
    reply_to: "down.v1.2",
    correlation_id: "c-1",
    expiration: "30000",
    headers: { site: "hall", tag: ["a", "b"] },
  });
  await worker.call(amqp.publish(1, "", "down.v1.2", "!"), "ack");
  assert.equal((await device.expect("publish")).topic, "down/v1.2");
});

Deno.test("an AMQP request keeps what MQTT can carry, and is answered at its Response Topic", async () => {
  await using house = await AmqpHouse.open({ limits: "max_header_count: 4" });
  using both = await pair(house);
  const { worker, device } = both;
  await worker.call(amqp.consume(1, "amq.rabbitmq.reply-to", { noAck: true }), "consume-ok");
  const properties = {
    contentType: "text/plain",
    replyTo: "amq.rabbitmq.reply-to",
    correlationId: "c-2",
    expiration: "1500",
    headers: {
      n: 7,
      deep: { a: 1 },
      nul: "\0",
      tag: ["a", true],
      site: "hall",
      beyond: "the limit",
    },
  };
  await worker.call(amqp.publish(1, "amq.topic", "down.ask", "?", { properties }), "ack");
  const { responseTopic, ...rest } = (await device.expect("publish")).properties;
  assert.deepEqual(rest, {
    contentType: "text/plain",
    correlationData: utf8("c-2"),
    messageExpiry: 2,
    userProperties: [["n", "7"], ["tag", "a"], ["tag", "true"], ["site", "hall"]],
  });
  assert.equal(house.amqp.host.counters.propertiesLeftOut, 3);
  await device.publish({ topic: responseTopic!, payload: "!" });
  assert.equal(text(await worker.expect("deliver")), "!");
});

Deno.test("an expiry of 0 reaches a waiting subscriber of the other protocol", async () => {
  await using house = await AmqpHouse.open();
  using both = await pair(house);
  const { worker, device } = both;
  const properties = { expiration: "0" };
  await worker.call(amqp.publish(1, "amq.topic", "down.now", "?", { properties }), "ack");
  await device.expectPublish("down/now", "?");
  await worker.call(amqp.consume(1, "q", { noAck: true }), "consume-ok");
  for (const qos of [0, 1]) {
    await device.publish({
      topic: "up/now",
      payload: "!",
      qos,
      packetId: 1,
      properties: { messageExpiry: 0 },
    });
    assert.equal(text(await worker.expect("deliver")), "!");
  }
});

Deno.test("D4.10 a record that a bridge brings after its expiry reaches no waiting consumer", async () => {
  await using house = await AmqpHouse.open({ channels: "up: {type: append}" });
  using both = await pair(house);
  const { worker, device } = both;
  await worker.call(amqp.consume(1, "q", { noAck: true }), "consume-ok");
  const [topic, payload] = ["up/valve", utf8("open")];
  const message = newMessage({
    topic,
    payload,
    qos: 1,
    messageId: "m",
    timestamp: house.house.time.wall(),
    properties: { messageExpiry: 1 },
  });
  const expired = forAnotherBroker({
    message,
    qos: 1,
    retain: false,
    identifiers: [],
    labels: [],
    expiry: undefined,
  }, true);
  const sent = labelled(expired, {
    ...house.house.broker.peers.relays.labels(message, true),
    trail: "gateway0",
  });
  const userProperties = [...sent.message.headers, ...sent.labels];
  await published(device, topic, "open", { properties: { messageExpiry: 0, userProperties } });
  await published(device, topic, "close");
  assert.equal(text(await worker.expect("deliver")), "close");
  assert.equal(house.house.counters.deliveriesExpired, 1);
});

Deno.test("Correlation Data that is no short text goes there and back", async () => {
  await using house = await AmqpHouse.open();
  using both = await pair(house);
  const { worker, device } = both;
  for (const correlationData of [Uint8Array.of(0xff, 0), utf8("c".repeat(256))]) {
    await device.publish({ topic: "up/ask", payload: "", properties: { correlationData } });
    await holds(house, "q", 1);
    const header = amqp.contentHeader(1, 0, (await worker.get("q")).properties);
    await worker.call(amqp.join(amqp.publishMethod(1, "amq.topic", "down.x"), header), "ack");
    assert.deepEqual((await device.expect("publish")).properties, { correlationData });
  }
});

Deno.test("a full durable queue refuses an MQTT publish, and takes a Will all the same", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_ready: 1" });
  using both = await pair(house);
  const { worker, device } = both;
  for (const [packetId, code] of [[1, 0], [2, 0x97]]) {
    await device.publish({ topic: "up/a", payload: `${packetId}`, qos: 1, packetId });
    await device.expectPuback(packetId, code);
  }
  await device.publish({ topic: "up/a", payload: "3", qos: 2, packetId: 3 });
  await device.expectPubrec(3, 0x97);
  (await house.house.client({
    clientId: "dying",
    will: { topic: "up/will", payload: "gone", qos: 1 },
  })).close();
  await holds(house, "q", 2);
  assert.deepEqual(await worker.drain("q"), ["1", "gone"]);
});

Deno.test("B5 a message too large for MQTT is refused where MQTT would take it, and else stays in AMQP", async () => {
  await using house = await AmqpHouse.open();
  using both = await pair(house);
  const large = (key: string) =>
    amqp.publish(1, "amq.topic", key, new Uint8Array(2 ** 21), { split: 100_000 });
  await both.worker.call(large("up.a"), "ack");
  await holds(house, "q", 1);
  await both.worker.send(large("down.a"));
  assert.match((await both.worker.expectChannelClose(406)).text, /limits.max_message_size/);
});
