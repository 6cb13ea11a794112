/**
 * Mixed load for a long time: do memory, descriptors and files level off?
 *
 *     bench/soak.ts [--minutes 60] [--rate 20] [--smoke]
 *
 * Every second, `rate` messages go to each kind of channel on both kinds of provider, to retained topics
 * that expire, to a shared group, an ingest table and an AMQP queue; vehicles come and go, and sessions
 * and topics appear that never come again. It fails when the last third of a run of 30 minutes or more
 * stands a tenth above the third before it.
 */
import { parseArgs } from "node:util";
import { AmqpClient } from "../tests/amqp/support/client.ts";
import { BrokerProcess } from "../tests/support/broker_process.ts";
import { left, publishedTwice, subscribed } from "../tests/support/clients.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { median, processorSeconds, residentBytes, table } from "./support/measure.ts";
import { amqpListener, fill, fillQueue, forEach, kept, receive, work } from "./support/traffic.ts";

const { values: options } = parseArgs({
  args: Deno.args,
  options: {
    minutes: { type: "string", default: "2" },
    rate: { type: "string", default: "20" },
    smoke: { type: "boolean" },
  },
});
const seconds = options.smoke ? 3 : 60 * Number(options.minutes);
const rate = Number(options.rate);
if (!(seconds >= 3 && Number.isInteger(rate) && rate > 0)) {
  throw new Error("--minutes takes a number above 0, and --rate a whole one");
}

const VEHICLES = 200;
const RETURNING = 4;
const JUDGED_FROM_SECONDS = 30 * 60;
const LEVEL = 1.1;

const amqpPort = freePort();
await using broker = await BrokerProcess.start(({ port, database }) =>
  `broker:
  id: soak
  log_level: warn
  mqtt: {listen: {tcp: {address: "127.0.0.1:${port}"}}}
  ${amqpListener(amqpPort)}
  storage:
    default: disk
    default_retention_period: 3m
    default_retention_bytes: none
    providers:
      disk: {type: sqlite, file_path: ${database}}
      ram: {type: memory, snapshot_dir: none}
channels:
  commands: {type: append}
  log: {type: append}
  state: {type: latest}
  jobs: {type: queue}
  ramlog: {type: append, storage: ram}
  ramstate: {type: latest, storage: ram}
ingest:
  routes: ["log/#:readings"]
`
);
const { port } = broker;

async function reader(filter: string): Promise<WireClient> {
  const client = await kept(port, filter);
  await subscribed(client, filter);
  return client;
}

const readers = new Map([["news", await reader("$share/desk/news/#")]]);
for (const name of ["log", "state", "ramlog", "ramstate"]) {
  readers.set(name, await reader(`${name}/#`));
}
using worker = await reader("$saguin/queue/jobs");
using orders = await AmqpClient.connected(amqpPort);
await orders.declare("orders", { durable: true });
await forEach(0, VEHICLES, async (i) => left(await reader(`commands/${i}`)));

async function round(n: number): Promise<void> {
  const [from, to] = [n * rate, (n + 1) * rate];
  for (const [name, client] of readers) {
    await fill(port, from, to, (i) => `${name}/${i % 500}/${i % 4 === 0 ? i : "value"}`);
    await receive(client, rate);
  }
  await fill(port, from, to, (i) => `seen/${i}/${n}`, {
    retain: true,
    properties: { messageExpiry: 60 },
  });
  await fill(port, from, to, (i) => `jobs/${i}`);
  await work(worker, rate);
  await fillQueue(orders, "orders", rate);
  await orders.drain("orders");
  const visitor = await WireClient.connected(port, {
    clientId: `visitor-${n}`,
    properties: { sessionExpiry: 30 },
  });
  await subscribed(visitor, `seen/+/${n}`);
  await receive(visitor, rate);
  for (let i = n * RETURNING; i < (n + 1) * RETURNING; i++) {
    await publishedTwice(visitor, `commands/${i % VEHICLES}`, "go");
    const vehicle = await kept(port, `commands/${i % VEHICLES}`);
    await receive(vehicle, 1);
    await left(vehicle);
  }
  visitor.close();
}

const FIGURES: Record<string, () => number> = {
  "memory MB": () => residentBytes(broker.pid) / 1e6,
  "descriptors": () => [...Deno.readDirSync(`/proc/${broker.pid}/fd`)].length,
  "database MB": () => Deno.statSync(broker.database).size / 1e6,
  "its log MB": () => Deno.statSync(broker.database + "-wal").size / 1e6,
};
const names = Object.keys(FIGURES);
const samples: number[][] = [];
const began = performance.now();
const elapsed = () => (performance.now() - began) / 1000;
for (let n = 0; n < 3 || elapsed() < seconds; n++) {
  await round(n);
  await sleep(Math.max(0, n + 1 - elapsed()) * 1000);
  samples.push(names.map((name) => FIGURES[name]()));
  if (n % 60 !== 59) continue;
  const figures = names.map((name, i) => `${name} ${samples[n][i].toFixed(1)}`);
  console.log(
    `minute ${Math.round(elapsed() / 60)}: ${figures.join(", ")}, processor ${
      processorSeconds(broker.pid)
    } s`,
  );
}
for (const client of readers.values()) client.close();

const third = Math.floor(samples.length / 3);
const thirds = names.map((_, i) =>
  [0, 1, 2].map((k) => median(samples.slice(k * third, (k + 1) * third).map((sample) => sample[i])))
);
console.log(
  table(
    ["median of", "first third", "second", "last"],
    names.map((name, i) => [
      name,
      ...thirds[i].map((value) => value.toFixed(1)),
    ]),
  ),
);
for (const line of broker.lines) console.log(line);
const growing = names.filter((_, i) => thirds[i][2] > LEVEL * thirds[i][1]);
if (seconds >= JUDGED_FROM_SECONDS && growing.length > 0) {
  throw new Error(`still growing: ${growing.join(", ")}`);
}
