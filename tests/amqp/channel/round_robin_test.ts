/** Consumers that share a prefetch limit or a socket, and workers that do not read while they write. */
import assert from "node:assert/strict";
import { until, within } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { type AmqpClient, text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { declareAll, holds, persistent, withQueues } from "../support/shortcuts.ts";

const JOBS = "jobs: {type: queue, filter: plant/jobs, retry: {max_attempts: 3}}";
const MIB = 1024 * 1024;
const HEARTBEAT = Uint8Array.of(8, 0, 0, 0, 0, 0, 0, 0xce);

/** Publishes `count` messages to each queue. The body of a message is the name of its queue. */
async function fill(client: AmqpClient, queues: string[], count: number): Promise<void> {
  for (const queue of queues) {
    for (let i = 0; i < count; i++) await client.call(persistent(queue, queue), "ack");
  }
}

/** Consumes from the queues, acknowledges `count` deliveries one by one, and returns their bodies. */
async function work(worker: AmqpClient, queues: string[], count: number): Promise<string[]> {
  await worker.send(...queues.map((tag) => amqp.consume(1, tag, { tag, noWait: true })));
  const bodies: string[] = [];
  while (bodies.length < count) {
    const delivery = await worker.expect("deliver");
    bodies.push(text(delivery));
    await worker.send(amqp.ack(1, delivery.delivery));
  }
  return bodies;
}

function assertTurns(order: string[], queues: string[]): void {
  for (let at = 0; at + queues.length <= order.length; at++) {
    assert.deepEqual(new Set(order.slice(at, at + queues.length)), new Set(queues), `${order}`);
  }
}

Deno.test("queues take turns under a global prefetch and under max_unacked", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_unacked: 2", channels: JOBS });
  using publisher = await withQueues(house, { a: {}, b: {}, c: {}, d: {}, e: {}, f: {} });
  const cases = [[1, ["a", "b", "c"]], [0, ["d", "e"]], [1, ["f", "jobs"]]] as const;
  for (const [prefetch, [...queues]] of cases) {
    await fill(publisher, queues, 8);
    using worker = await house.client();
    await worker.call(amqp.qos(1, prefetch, true), "qos-ok");
    const order = await work(worker, queues, 8 * queues.length);
    assertTurns(order.slice(3, 12), queues);
  }
});

Deno.test("queues on different channels take turns for a full socket", async () => {
  await using house = await AmqpHouse.open({ amqp: "outbound_high_water: 1" });
  using publisher = await withQueues(house, { a: {}, b: {} });
  await fill(publisher, ["a", "b"], 10);
  using worker = await house.client({ channels: 2 });
  const options = { noAck: true, noWait: true, tag: "t" };
  await worker.send(amqp.consume(1, "a", options), amqp.consume(2, "b", options));
  assertTurns((await worker.deliveries(20)).map(text).slice(2, 14), ["a", "b"]);
});

Deno.test("A80 a worker is heard while large deliveries fill its output", async () => {
  await using house = await AmqpHouse.open();
  using publisher = await withQueues(house);
  await declareAll(publisher, { images: {}, results: {} });
  using worker = await house.client({ heartbeat: 10 });
  await worker.call(amqp.consume(1, "images"), "consume-ok");
  await publisher.call(amqp.publish(1, "", "images", "small"), "ack");
  const { delivery } = await worker.expect("deliver");
  const large = new Uint8Array(24 * MIB);
  await publisher.call(amqp.publish(1, "", "images", large, { split: 100_000 }), "ack");
  const { counters, queues } = house.amqp.host;
  await until("the large delivery", () => counters.delivered === 2);

  const result = amqp.publish(1, "", "results", large.subarray(0, MIB), { split: 100_000 });
  await within("the result to be read", worker.send(result, amqp.ack(1, delivery)));
  await holds(house, "results", 1);
  await until("the acknowledgement", () => queues.get("images")!.unackedCount === 1);
  for (let beat = 0; beat < 3; beat++) {
    const before = counters.bytesReceived;
    await worker.send(HEARTBEAT);
    await until("the heartbeat", () => counters.bytesReceived > before);
    await house.time.pass(15_000);
  }
  assert.equal(counters.connections, 2);
});
