/** Workers that hang with an unacknowledged delivery. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { type AmqpClient, text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { persistent, setPolicy, withQueues } from "../support/shortcuts.ts";

const JOBS =
  "jobs: {type: queue, filter: plant/jobs, visibility_timeout: 1h, retry: {max_attempts: 1}}";

/** Makes a round trip, which fails if the broker has closed channel 1. */
async function staysOpen(client: AmqpClient): Promise<void> {
  await client.call(amqp.qos(1, 0), "qos-ok");
}

async function take(client: AmqpClient, queue: string): Promise<number> {
  await client.call(persistent(queue, "m"), "ack");
  return (await client.call(amqp.get(1, queue), "get-ok")).delivery;
}

Deno.test("A85 a late acknowledgement closes its channel, and another worker gets the message", async () => {
  await using house = await AmqpHouse.open({ amqp: "consumer_timeout: 10s", channels: JOBS });
  using other = await withQueues(house, { q: {} });
  for (const queue of ["q", "jobs"]) {
    using worker = await house.client({ channels: 2 });
    await worker.call(amqp.consume(1, queue), "consume-ok");
    await other.call(persistent(queue, "in time"), "ack");
    const { delivery } = await worker.expect("deliver");
    await house.time.pass(9_000);
    await worker.send(amqp.ack(1, delivery));
    await other.call(persistent(queue, "late"), "ack");
    await worker.expect("deliver");
    await staysOpen(worker);
    await house.time.pass(9_000);
    await staysOpen(worker);
    await house.time.pass(1_000);
    assert.match((await worker.expectChannelClose(406)).text, /timeout of 10000 ms.*tag 2/);
    await worker.call(amqp.consume(2, queue, { noAck: true }), "consume-ok");
    const again = await worker.expect("deliver");
    assert.deepEqual([text(again), again.redelivered], ["late", true]);
    await house.time.pass(20_000);
    await worker.close();
  }
});

Deno.test("A85 there is no timeout by default, and the lower of argument and policy applies", async () => {
  await using house = await AmqpHouse.open();
  const timeout = (value: amqp.Plain) => ({ "x-consumer-timeout": value });
  using client = await withQueues(house, {
    plain: {},
    short: timeout(1_000),
    long: timeout(9_000),
    invalid: timeout("soon"),
  });
  await take(client, "plain");
  await take(client, "invalid");
  await house.time.leap(86_400_000);
  await staysOpen(client);

  await setPolicy(house, { "consumer-timeout": 5_000 });
  for (const [queue, ms] of Object.entries({ short: 1e3, long: 5e3, plain: 5e3, invalid: 5e3 })) {
    using worker = await withQueues(house);
    await take(worker, queue);
    await house.time.pass(ms - 1);
    await staysOpen(worker);
    await house.time.pass(1);
    await worker.expectChannelClose(406);
  }
  await take(client, "plain");
  await setPolicy(house, undefined);
  await house.time.pass(10_000);
  await staysOpen(client);
  await assert.rejects(setPolicy(house, { "consumer-timeout": "1" }), /is invalid/);
});

Deno.test("A85 an acknowledgement that the broker itself delays is not late", async () => {
  await using house = await AmqpHouse.open({ amqp: "consumer_timeout: 10s" });
  using client = await withQueues(house, { q: {} });
  const { host } = house.amqp;
  const { provider, store } = host;
  const { submit } = provider;
  const { probe } = store;

  let delivery = await take(client, "q");
  let resume: (() => void) | undefined;
  provider.submit = (entry) => void (resume = () => submit.call(provider, entry));
  await client.send(persistent("q", "result"), amqp.ack(1, delivery));
  await until("the publish", () => resume);
  await house.time.pass(20_000);
  provider.submit = submit;
  resume!();
  await client.expect("ack");
  await staysOpen(client);

  delivery = await take(client, "q");
  store.probe = () => Promise.reject(new StorageFailure("full", "a test lets it be full"));
  house.house.faults.refuse("submit", "full", 1);
  await client.send(persistent("q", "refused"));
  const names = [(await client.next()).name, (await client.next()).name];
  assert.deepEqual(names.sort(), ["blocked", "nack"]);
  await client.send(persistent("q", "result"), amqp.ack(1, delivery));
  await until("the block", () => [...host.connections][0].blocked);
  await house.time.pass(20_000);
  store.probe = probe;
  await house.time.pass(1_000);
  await client.expect("unblocked");
  await client.expect("ack");
  await house.time.pass(20_000);
  await staysOpen(client);
});

Deno.test("A85 a worker that stops reading during a basic.get loses its messages too", async () => {
  await using house = await AmqpHouse.open({ amqp: "consumer_timeout: 10s" });
  using publisher = await withQueues(house, { q: {} });
  const large = new Uint8Array(24 * 1024 * 1024);
  await publisher.call(amqp.publish(1, "", "q", large, { split: 100_000 }), "ack");
  using worker = await house.client();
  await worker.send(amqp.get(1, "q"), amqp.get(1, "q"));
  const queue = house.amqp.host.queues.get("q")!;
  await until("the delivery", () => queue.unackedCount === 1);
  await house.time.pass(10_000);
  assert.equal(queue.messageCount, 1);
});
