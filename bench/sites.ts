/**
 * What sites with default settings write to a card: bytes, flushes and processor time, and how long
 * a device waits for its acknowledgement. Messages arrive at random, and each flush is 5 ms longer
 * than the disk's. A baseline gets the same messages at the same time. It is the executable of
 * `--beside` with its defaults, or else this one with `acknowledge: committed`.
 *
 * The chosen sites run at once. A busy machine lets the baseline share commits too, which lowers its
 * bytes, so its median wait should be a few ms.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/sites.ts --beside OLD/saguin --only channel,house
 */
import { parseArgs } from "node:util";
import { executable } from "../tests/support/broker_process.ts";
import { freePort } from "../tests/support/ports.ts";
import { Random } from "../tests/support/random.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { percentile } from "./support/amqp_load.ts";
import { plainSaguin } from "./support/brokers.ts";
import { FlushTrace } from "./support/flushes.ts";
import { costOf, median, table, whole } from "./support/measure.ts";
import { amqpPublisher, mqttPublisher, type Publisher } from "./support/publishers.ts";
import { subscribe } from "./support/subscriber.ts";

interface Site {
  readonly devices: number;
  /** Messages a second of all devices together. */
  readonly rate: number;
  /**
   * Devices take turns, as those do that report at an interval. With this, chance picks each one,
   * so some publish again too soon to wait for a shared commit.
   */
  readonly inAnyOrder?: true;
  readonly channels?: string;
  readonly ingest?: string;
  readonly subscriber?: "clean" | "durable";
  readonly protocol?: "amqp";
  readonly qos?: 2;
  readonly retain?: true;
}

const BUSY = { devices: 200, rate: 50 };
const channels = "site: {type: append, filter: site/#}";
const ingest = "routes: [{filter: site/#, table: readings, columns: {value: REAL, unit: TEXT}}]";
const SITES: Record<string, Site> = {
  channel: { ...BUSY, channels },
  table: { ...BUSY, ingest, subscriber: "clean" },
  retained: { devices: 1, rate: 50, retain: true },
  house: { devices: 50, rate: 2, channels },
  "channel-any-order": { ...BUSY, channels, inAnyOrder: true },
  "table-durable": { ...BUSY, ingest, subscriber: "durable" },
  "channel-amqp": { ...BUSY, channels, protocol: "amqp" },
  "channel-qos2": { ...BUSY, channels, qos: 2 },
};

const { values } = parseArgs({
  options: {
    beside: { type: "string" },
    only: { type: "string", default: "channel,table,retained,house" },
    seconds: { type: "string", default: "60" },
    "flush-ms": { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
  },
});
const names = values.only === "all" ? Object.keys(SITES) : values.only.split(",");
const unknown = names.find((name) => !Object.hasOwn(SITES, name));
if (unknown !== undefined) {
  throw new Error(`"${unknown}" is not a site; write all, or ${Object.keys(SITES).join(", ")}`);
}
const SECONDS = values.smoke ? 0.5 : Number(values.seconds);
/** The runtime compiles the path of a commit during these, as in the first minutes of a day. */
const WARM_UP_MESSAGES = values.smoke ? 1 : 1_500;
/** The broker shares commits by the recent load, so it sees the real one before it is measured. */
const LEAD_IN_SECONDS = values.smoke ? 0.5 : 5;
/** A device with a connection of its own has one topic, and a lone connection has all. */
const TOPICS = 200;

function reading(random: Random): string {
  return JSON.stringify({ value: random.between(100, 999) / 10, unit: "celsius", battery: 97 });
}

/** Publishes at random moments, and returns how many ms each message waited for its answer. */
async function live(
  devices: Publisher[],
  { rate, inAnyOrder }: Site,
  seconds: number,
): Promise<number[]> {
  const random = new Random(seconds);
  const moments = Array.from({ length: Math.ceil(rate * seconds) }, () => random.fraction());
  const began = performance.now();
  const waits: Promise<number>[] = [];
  for (const [turn, moment] of moments.sort((a, b) => a - b).entries()) {
    // On a busy machine even the shortest sleep is long, and would lower the rate.
    const earlyMs = began + 1_000 * seconds * moment - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    const [n, sentAt] = [inAnyOrder ? random.below(TOPICS) : turn % TOPICS, performance.now()];
    const answer = devices[n % devices.length].publish(`site/device-${n}`, reading(random));
    waits.push(answer.then(() => performance.now() - sentAt));
  }
  return await Promise.all(waits);
}

await using running = new AsyncDisposableStack();

/** Starts a site's broker and its clients, and returns the function that measures it. */
async function prepared(site: Site, program: string, providerKeys?: string) {
  const trace = running.use(new FlushTrace(Number(values["flush-ms"])));
  const amqpPort = site.protocol && freePort();
  const config = { ...site, providerKeys, amqpPort };
  const broker = running.use(await plainSaguin("site", config, [...trace.prefix, program]).start());
  let delivered = 0;
  if (site.subscriber !== undefined) {
    const app = { name: "app", isClean: site.subscriber === "clean" };
    running.adopt(await subscribe(broker.port, app, () => delivered++), (client) => client.close());
  }
  const connect = async (id: string) =>
    running.use(await (amqpPort ? amqpPublisher(amqpPort) : mqttPublisher(broker.port, id, site)));

  const random = new Random(1);
  const first = await connect("warm-up");
  for (let n = 0; n < WARM_UP_MESSAGES; n++) {
    await first.publish(`site/device-${n % TOPICS}`, reading(random));
  }
  const devices: Publisher[] = [];
  const count = values.smoke ? Math.min(site.devices, 5) : site.devices;
  for (let n = 0; n < count; n++) devices.push(await connect(`device-${n}`));
  // The first publish of a connection never waits, and devices stay connected for days.
  await Promise.all(devices.map((each, n) => each.publish(`site/device-${n}`, reading(random))));

  return async () => {
    const leadIn = await live(devices, site, LEAD_IN_SECONDS);
    const [messages, flushesBefore] = [Math.ceil(site.rate * SECONDS), trace.count];
    let waits: number[] = [];
    const cost = await costOf(broker.pid, messages, async () => {
      waits = await live(devices, site, SECONDS);
    });
    const flushes = (trace.count - flushesBefore) / messages;
    const sent = WARM_UP_MESSAGES + devices.length + leadIn.length + messages;
    if (site.subscriber !== undefined) await until("the deliveries", () => delivered === sent);
    return { ...cost, flushes, waits };
  };
}

const pairs = await Promise.all(names.map((name) =>
  Promise.all([
    prepared(SITES[name], executable()),
    values.beside === undefined
      ? prepared(SITES[name], executable(), "acknowledge: committed")
      : prepared(SITES[name], values.beside),
  ])
));
const results = await Promise.all(pairs.map((pair) => Promise.all(pair.map((run) => run()))));

console.log(`In brackets stands the ratio to the baseline, ${values.beside ?? "committed"}.\n`);
console.log(table(
  ["A message costs", "bytes", "flushes", "processor µs", "GB a day", "median ms", "p99 ms"],
  results.flatMap((pair, at) =>
    pair.map((run, isBaseline) => {
      const ratio = (of: "bytes" | "flushes" | "micros") =>
        isBaseline ? "" : ` (${(run[of] / pair[1][of]).toFixed(2)})`;
      return [
        isBaseline ? "  baseline" : names[at],
        whole(run.bytes) + ratio("bytes"),
        run.flushes.toFixed(2) + ratio("flushes"),
        whole(run.micros) + ratio("micros"),
        (run.bytes * SITES[names[at]].rate * 86_400 / 1e9).toFixed(1),
        median(run.waits).toFixed(1),
        percentile(run.waits, 0.99).toFixed(1),
      ];
    })
  ),
));
