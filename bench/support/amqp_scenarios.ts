/** Loads of AMQP on one running broker. Each returns messages a second. */
import * as amqp from "../../tests/amqp/support/amqp_bytes.ts";
import { AmqpLoad, publishes } from "./amqp_load.ts";

const MESSAGES = 20_000;

async function timed(run: () => Promise<void>): Promise<number> {
  const started = performance.now();
  await run();
  return performance.now() - started;
}

let names = 0;

async function publisher(
  port: number,
  durable: boolean,
): Promise<{ load: AmqpLoad; queue: string }> {
  const load = await AmqpLoad.connect(port);
  const queue = `bench-${names++}-${Date.now()}`;
  await load.call(amqp.queueDeclare(1, queue, { durable }), 50, 11);
  await load.call(amqp.confirmSelect(1), 85, 11);
  return { load, queue };
}

/** Messages a second of one connection whose confirms come as they come. */
async function pipelined(port: number, count: number, durable: boolean): Promise<number> {
  const { load, queue } = await publisher(port, durable);
  using _ = load;
  const writes = publishes(queue, count, durable);
  const took = await timed(async () => {
    void load.send(...writes);
    await load.until(() => load.confirmed >= count);
  });
  await load.call(amqp.queueDelete(1, queue), 50, 41);
  return count / took * 1_000;
}

/** Messages a second that are confirmed to their publisher and acknowledged by a consumer. */
async function throughDurable(port: number, count: number): Promise<number> {
  const { load, queue } = await publisher(port, true);
  using _ = load;
  using consumer = await AmqpLoad.connect(port);
  await consumer.call(amqp.consume(1, queue), 60, 21);
  const writes = publishes(queue, count, true);
  const took = await timed(async () => {
    void load.send(...writes);
    for (let done = 0; done < count;) {
      await consumer.until(() => consumer.delivered > done);
      done = consumer.delivered;
      await consumer.send(amqp.ack(1, done, true));
    }
    await load.until(() => load.confirmed >= count);
  });
  await consumer.call(amqp.queueDelete(1, queue), 50, 41);
  return count / took * 1_000;
}

async function toConsumer(port: number, count: number): Promise<number> {
  const { load, queue } = await publisher(port, false);
  using _ = load;
  using consumer = await AmqpLoad.connect(port);
  await consumer.call(amqp.consume(1, queue, { noAck: true }), 60, 21);
  const writes = publishes(queue, count, false);
  const took = await timed(async () => {
    void load.send(...writes);
    await consumer.until(() => consumer.delivered >= count);
  });
  return count / took * 1_000;
}

export const SCENARIOS: Readonly<Record<string, (port: number) => Promise<number>>> = {
  "transient, confirms pipelined": (port) => pipelined(port, MESSAGES, false),
  "persistent, confirmed, consumed and acknowledged": (port) => throughDurable(port, MESSAGES),
  "publisher to no-ack consumer": (port) => toConsumer(port, MESSAGES),
};
