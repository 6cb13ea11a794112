/**
 * What a delayed retry costs, beside RabbitMQ 4.2 where that is installed. Persistent messages, each
 * with a time of its own, wait in one queue and reach a consumer as dead letters.
 *
 *     deno run -A bench/amqp_delays.ts [--smoke] [--alone]
 */
import { parseArgs } from "node:util";
import * as amqp from "../tests/amqp/support/amqp_bytes.ts";
import { deadTo, persistent } from "../tests/amqp/support/shortcuts.ts";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { freePort } from "../tests/support/ports.ts";
import { rabbitmq } from "../tests/support/rabbitmq.ts";
import { sleep } from "../tests/support/wait.ts";
import { AmqpLoad } from "./support/amqp_load.ts";
import { processorSeconds, residentBytes, table, whole } from "./support/measure.ts";

const { smoke, alone } =
  parseArgs({ options: { smoke: { type: "boolean" }, alone: { type: "boolean" } } }).values;
const COUNT = smoke ? 2_000 : 100_000;
const SPREAD_MS = smoke ? 200 : 5_000;
const QUIET_MS = smoke ? 100 : 3_000;
const HOUR_MS = 3_600_000;
const BODY = "x".repeat(100);

async function measure(name: string, port: number, pid: number): Promise<string[]> {
  using publisher = await AmqpLoad.connect(port);
  using consumer = await AmqpLoad.connect(port);
  for (
    const [queue, args] of Object.entries({ long: deadTo("work"), short: deadTo("work"), work: {} })
  ) {
    await publisher.call(amqp.queueDeclare(1, queue, { durable: true, args }), 50, 11);
  }
  await publisher.call(amqp.confirmSelect(1), 85, 11);
  await consumer.call(amqp.consume(1, "work", { noAck: true }), 60, 21);
  const fill = async (queue: string, leastMs: number, spreadMs: number) => {
    const last = publisher.confirmed + COUNT;
    for (let at = 0; at < COUNT; at += 500) {
      const expiration = (i: number) => `${leastMs + (at + i) * 7_919 % spreadMs}`;
      await publisher.send(
        amqp.join(
          ...Array.from(
            { length: 500 },
            (_, i) => persistent(queue, BODY, { expiration: expiration(i) }),
          ),
        ),
      );
    }
    await publisher.until(() => publisher.confirmed === last);
  };
  const seconds = async (work: () => Promise<void>) => {
    const before = processorSeconds(pid);
    await work();
    return processorSeconds(pid) - before;
  };
  const stored = await seconds(() => fill("long", HOUR_MS, HOUR_MS));
  await sleep(QUIET_MS);
  const waiting = await seconds(() => sleep(QUIET_MS));
  const resident = residentBytes(pid);
  const retried = await seconds(async () => {
    await fill("short", 1, SPREAD_MS);
    await consumer.until(() => consumer.delivered === COUNT);
  });
  return [
    name,
    ...[stored / COUNT * 1e6, waiting / QUIET_MS * 1e6, resident / 2 ** 20, retried / COUNT * 1e6]
      .map(whole),
  ];
}

const rows: string[][] = [];
{
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}` })
  );
  rows.push(await measure("saguin", port, broker.pid));
}
if (rabbitmq.installed && !smoke && !alone) {
  await using peer = await rabbitmq.start();
  rows.push(await measure("RabbitMQ", peer.amqp, peer.pid));
}
console.log(
  table([
    `${whole(COUNT)} waiting`,
    "processor µs to store one",
    "ms a second while they wait",
    "resident MiB",
    "processor µs a whole retry",
  ], rows),
);
