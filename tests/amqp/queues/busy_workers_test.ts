/** Replies and stops while the workers of a `queue` channel keep settling jobs. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { subscribed } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { deadTo, holds, storedMessages, withQueues } from "../support/shortcuts.ts";

const JOBS = "jobs: {type: queue, filter: work}";

Deno.test("A77 queue.declare and a stop wait for earlier acknowledgements, and not for later ones", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  using worker = await withQueues(house);
  using other = await house.client();
  for (const job of ["first", "second"]) await worker.call(amqp.publish(1, "", "jobs", job), "ack");
  const [first, second] = [await worker.get("jobs"), await worker.get("jobs")];
  // Each removal of a job waits until the test lets it go.
  const store = house.provider.queue("jobs");
  const resolve = store.resolve.bind(store);
  const held: (() => void)[] = [];
  store.resolve = (lease) => new Promise<void>((go) => held.push(go)).then(() => resolve(lease));
  try {
    await worker.send(amqp.ack(1, first.delivery));
    await until("the first removal", () => held.length === 1);
    await other.send(amqp.queueDeclare(1, "q"));
    await until("the declare to begin", () => house.amqp.host.queues.has("q"));
    let stopped = false;
    void house.amqp.stop().then(() => stopped = true);
    await other.expectSilence(50);
    assert.equal(stopped, false);

    await worker.send(amqp.ack(1, second.delivery));
    await until("the second removal", () => held.length === 2);
    held[0]();
    await other.expect("queue.declare-ok");
    await until("the stop", () => stopped);
    assert.equal(store.depth(), 1);
  } finally {
    for (const go of held) go();
  }
});

Deno.test("A77 a message that dies during a stop keeps its row, and is a dead letter after the start", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, {
    dead: {},
    short: { "x-max-length": 1, ...deadTo("dead") },
  });
  await client.call(amqp.queueBind(1, "short", "amq.topic", "#"), "bind-ok");
  await house.amqp.stop();
  // MQTT clients are served until AMQP has stopped.
  using device = await house.house.client();
  for (const packetId of [1, 2, 3]) {
    await device.publish({ topic: "a", payload: `${packetId}`, qos: 1, packetId });
    await device.expectPuback(packetId);
  }
  await house.amqp.host.everythingSettled();
  assert.deepEqual(storedMessages(house), ["short:1", "short:2", "short:3"]);
  await house.restart();
  await holds(house, "dead", 2);
});

Deno.test("A77 no job is handed out after SIGTERM, while the stop waits for an AMQP client", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      channels: JOBS,
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    })
  );
  using slow = await AmqpClient.connected(port);
  await slow.call(amqp.confirmSelect(1), "select-ok");
  for (const job of ["first", "second"]) await slow.call(amqp.publish(1, "", "jobs", job), "ack");
  using worker = await WireClient.connected(broker.port);
  await subscribed(worker, "$saguin/queue/jobs");
  const { packetId, properties: { correlationData } } = await worker.expectPublish();
  await worker.puback(packetId!);

  broker.signal("SIGTERM");
  await slow.expect("close");
  const topic = "$saguin/queue/jobs/response";
  await worker.publish({
    topic,
    payload: "ack",
    qos: 1,
    packetId: 2,
    properties: { correlationData },
  });
  await worker.expectPuback(2);
  slow.cut();
  await worker.expectClose();
  assert.equal((await broker.ended).code, 0);

  await broker.startAgain();
  using after = await AmqpClient.connected(port);
  assert.equal((await after.declare("jobs", { passive: true })).messages, 1);
});
