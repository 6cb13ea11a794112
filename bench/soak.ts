/**
 * The manual's examples together under a memory limit of 256 MiB: does anything creep?
 *
 *     bench/soak.ts [--minutes 60] [--rate 10] [--smoke]
 *
 * Every second, `rate` readings go to a table with two rollups, a webhook and a bridge. As many messages
 * go to each kind of channel on both kinds of provider, to retained topics that expire, to a shared group
 * and to an AMQP queue. Presence follows vehicles that come and go, and visitors that never come again.
 * A dashboard polls, and the broker reloads and makes backups.
 *
 * It fails when a publish is refused. A run of 30 minutes or more also fails when private memory or the
 * descriptors of the last ten minutes differ by a tenth from those of minutes 10 to 20.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { AmqpClient } from "../tests/amqp/support/client.ts";
import { buildKind } from "../tests/support/build_kind.ts";
import { left, published, publishedTwice, subscribed } from "../tests/support/clients.ts";
import { descriptorsOf, POLLED, privateBytes, startSite } from "../tests/support/site.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { median, processorSeconds, residentBytes, table } from "./support/measure.ts";
import { fill, fillQueue, forEach, kept, receive, work } from "./support/traffic.ts";

const { values: options } = parseArgs({
  args: Deno.args,
  options: {
    minutes: { type: "string", default: "2" },
    rate: { type: "string", default: "10" },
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
const DEVICES = ["kiln", "press", "lathe", "pump", "oven"];
const POLL_SECONDS = 5;
const RELOAD_SECONDS = 30;
const JUDGED_FROM_SECONDS = 30 * 60;
const COMPARED_SECONDS = 10 * 60;
const MIB = 1024 * 1024;
/** From source the same site peaks at about 270 MiB, so the limit is only tried on an executable. */
const LIMIT_MIB = buildKind() === "source" ? 512 : 256;

await using site = await startSite({
  memory: `${LIMIT_MIB}MiB`,
  backupInterval: options.smoke ? "1s" : "2m",
  channels: {
    commands: { type: "append" },
    log: { type: "append" },
    state: { type: "latest" },
    jobs: { type: "queue" },
    ramlog: { type: "append", storage: "ram" },
    ramstate: { type: "latest", storage: "ram" },
  },
  routes: [{ filter: "log/#", table: "log_rows", retention_period: "3m" }],
});
const { broker, ports } = site;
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
using orders = await AmqpClient.connected(ports.amqp);
await orders.declare("orders", { durable: true });
await forEach(0, VEHICLES, async (i) => left(await reader(`commands/${i}`)));

using sensor = await kept(port, "sensor");
using atCentre = await kept(site.centre.port, "office");
await subscribed(atCentre, "sites/#");

async function measurements(n: number): Promise<void> {
  for (let i = 0; i < rate; i++) {
    const reading = JSON.stringify({ ts: Date.now() - rate + i, value: n + i / rate });
    await published(sensor, `plant/north/${DEVICES[i % DEVICES.length]}`, reading);
  }
  await receive(atCentre, rate);
  await site.fetched(ports.http, "/v1/topics/hall/lamp?retain=true", {
    method: "POST",
    body: "on",
  });
  if (n % POLL_SECONDS === 0) {
    for (const path of POLLED) await site.fetched(ports.operations, path);
  }
  if (n % RELOAD_SECONDS === 1) broker.signal("SIGHUP");
}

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
  "private MiB": () => privateBytes(broker.pid) / MIB,
  "descriptors": () => descriptorsOf(broker.pid),
  "resident MiB": () => residentBytes(broker.pid) / MIB,
  "database MB": () => Deno.statSync(broker.database).size / 1e6,
  "its log MB": () => Deno.statSync(broker.database + "-wal").size / 1e6,
};
const names = Object.keys(FIGURES);
const samples: { at: number; values: number[] }[] = [];
const began = performance.now();
const elapsed = () => (performance.now() - began) / 1000;
const medians = (from: number, to: number) => {
  const within = samples.filter(({ at }) => at >= from && at < to);
  return names.map((_, i) => median(within.map(({ values }) => values[i])));
};
let rounds = 0;
try {
  for (let minute = 1; rounds < 3 || elapsed() < seconds; rounds++) {
    await measurements(rounds);
    await round(rounds);
    await sleep(Math.max(0, rounds + 1 - elapsed()) * 1000);
    samples.push({ at: elapsed(), values: names.map((name) => FIGURES[name]()) });
    if (elapsed() < 60 * minute) continue;
    const figures = medians(60 * minute - 60, Infinity).map((n, i) =>
      `${names[i]} ${n.toFixed(1)}`
    );
    console.log(
      `minute ${minute++}: ${figures.join(", ")}, processor ${processorSeconds(broker.pid)} s`,
    );
  }
  await until("every reading at the webhook", () => site.hooked.records >= rounds * rate);
} finally {
  for (const line of broker.lines) if (/level=(WARN|ERROR)/.test(line)) console.log(line);
}
for (const client of readers.values()) client.close();

const logged = (text: string) => broker.lines.filter((line) => line.includes(text)).length;
console.log(
  `${rounds * rate} readings, ${logged('msg="reloaded')} reloads, ${
    logged("made a backup")
  } backups, ` +
    `at most ${Math.max(...samples.map(({ values }) => values[2])).toFixed(1)} MiB resident`,
);
assert.equal(logged("refused a publish"), 0, "a publish was refused");
if (seconds >= JUDGED_FROM_SECONDS) {
  const early = medians(COMPARED_SECONDS, 2 * COMPARED_SECONDS);
  const late = medians(seconds - COMPARED_SECONDS, Infinity);
  const rows = names.map((name, i) => [name, early[i].toFixed(1), late[i].toFixed(1)]);
  console.log(table(["median of", "minutes 10 to 20", "the last ten"], rows));
  // The table keeps its rows for 30 days, so the files are not expected to level off.
  const moved = names.slice(0, 2).filter((_, i) => Math.abs(late[i] / early[i] - 1) > 0.1);
  assert.deepEqual(moved, [], `not level: ${moved.join(", ")}`);
  console.log("level, and no publish was refused");
}
