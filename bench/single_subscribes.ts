/**
 * One durable reader of an `append` channel sends thousands of single SUBSCRIBEs, or subscribes to one
 * reply topic after another and leaves each. Prints the broker's processor time and written bytes, at the
 * whole size and at a tenth of it. Ends with code 1 if a record is missing or comes twice.
 *
 *     deno run -A bench/single_subscribes.ts
 */
import { parseArgs } from "node:util";
import { Buffer } from "node:buffer";
import { encodePublish, encodeSubscribe, encodeUnsubscribe } from "../tests/support/mqtt_bytes.ts";
import { sleep } from "../tests/support/wait.ts";
import { configured } from "./support/brokers.ts";
import { type BrokerOptions, configurationText } from "../tests/support/broker_process.ts";
import { BenchClient } from "./support/client.ts";
import { alternating, costOf, handedBytes, median, table, whole } from "./support/measure.ts";
import { fill } from "./support/traffic.ts";

const [PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK, UNSUBACK] = [3, 4, 5, 6, 7, 9, 11];
/** A broker that has sent nothing for so long is taken to have skipped the rest. */
const QUIET_MS = 3_000;

const { values } = parseArgs({
  options: {
    executable: { type: "string" },
    filters: { type: "string" },
    replies: { type: "string" },
    rounds: { type: "string" },
    only: { type: "string" },
    qos: { type: "string", default: "1" },
    level: { type: "string", default: "4" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(
    "bench/single_subscribes.ts [--executable FILE] [--filters 5000] [--replies 1000] [--rounds 3] " +
      "[--only filters|replies] [--qos 1|2] [--level 4|5] [--smoke]",
  );
  Deno.exit(0);
}
const filters = Number(values.filters ?? (values.smoke ? 100 : 5_000));
const replies = Number(values.replies ?? (values.smoke ? 200 : 1_000));
const rounds = Number(values.rounds ?? (values.smoke ? 1 : 3));
const [qos, level] = [Number(values.qos), Number(values.level) as 4 | 5];

/** The pages are as small as on a new site, where they hide the least of a position's size. */
function broker() {
  const options: BrokerOptions = {
    logLevel: "warn",
    channels: "bench: {type: append, upgrade_qos: true}",
    providerKeys: "page_size: 512",
  };
  return configured("saguin", (place) => configurationText(place, options), values.executable);
}

/** A durable client that acknowledges at once, and counts the packets of each type. */
async function openReader(port: number) {
  const client = await BenchClient.open(port, { level, clientId: "reader", expiry: 3_600 });
  const counts = new Array<number>(16).fill(0);
  const answers: number[] = [];
  let wake = () => {};
  void client.run((first, bytes, at) => {
    const type = first >> 4;
    counts[type]++;
    if (type === PUBREL) answers.push(PUBCOMP << 4, 2, bytes[at], bytes[at + 1]);
    if (type !== PUBLISH) return;
    const id = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
    answers.push((first & 4 ? PUBREC : PUBACK) << 4, 2, bytes[id], bytes[id + 1]);
  }, () => {
    if (answers.length > 0) void send(Uint8Array.from(answers.splice(0)));
    wake();
  });
  let sending = Promise.resolve();
  const send = (bytes: Uint8Array) => sending = sending.then(() => client.write(bytes));
  return {
    counts,
    send,
    /** Gives up when nothing has arrived for `quietMs`. */
    async until(type: number, count: number, quietMs = 60_000) {
      for (let isQuiet = false; counts[type] < count && !isQuiet;) {
        isQuiet = await new Promise<boolean>((resolve) => {
          const timer = setTimeout(resolve, quietMs, true);
          wake = () => (clearTimeout(timer), resolve(false));
        });
      }
    },
    [Symbol.dispose]: () => client.close(),
  };
}

const topicOf = (n: number) => `bench/device_${String(n).padStart(5, "0")}/state`;

function subscribe(numbers: number[]): Uint8Array {
  const subscriptions = numbers.map((n) => ({ filter: topicOf(n), qos }));
  return encodeSubscribe({ level, packetId: numbers[0] + 1, subscriptions });
}

type Shape = "at once" | "awaited" | "one SUBSCRIBE";

async function manyFilters(count: number, shape: Shape) {
  await using running = await broker().start();
  await fill(running.port, 0, count, topicOf);
  using reader = await openReader(running.port);
  const numbers = Array.from({ length: count }, (_, n) => n);
  const packets = shape === "one SUBSCRIBE"
    ? [subscribe(numbers)]
    : numbers.map((n) => subscribe([n]));
  const cost = await costOf(running.pid, 1, async () => {
    if (shape !== "awaited") void reader.send(Buffer.concat(packets));
    for (const [i, packet] of packets.entries()) {
      if (shape === "awaited") void reader.send(packet);
      await reader.until(SUBACK, i + 1);
    }
    await reader.until(PUBLISH, count, QUIET_MS);
    // The last acknowledgements are stored after a delay.
    await sleep(500);
  }, handedBytes);
  if (reader.counts[PUBLISH] !== count) Deno.exitCode = 1;
  return { ...cost, records: reader.counts[PUBLISH] };
}

/** Returns the cost of each ten topics. A request and its reply lie in the same channel. */
async function replyTopics(count: number) {
  await using running = await broker().start();
  using reader = await openReader(running.port);
  const tens = [];
  for (let n = 0; n < count;) {
    tens.push(
      await costOf(running.pid, 1, async () => {
        for (const end = n + 10; n < end; n++) {
          void reader.send(subscribe([n]));
          await reader.until(SUBACK, n + 1);
          for (const [i, topic] of ["bench/requests", topicOf(n)].entries()) {
            void reader.send(
              encodePublish({ level, topic, payload: "1", qos: 1, packetId: i + 1 }),
            );
          }
          await reader.until(PUBACK, 2 * n + 2);
          await reader.until(PUBLISH, n + 1);
          void reader.send(encodeUnsubscribe({ level, packetId: 3, filters: [topicOf(n)] }));
          await reader.until(UNSUBACK, n + 1);
        }
      }, handedBytes),
    );
  }
  if (reader.counts[PUBLISH] !== count) Deno.exitCode = 1;
  return tens;
}

type Cost = { micros: number; bytes: number };
const middle = (costs: Cost[], field: keyof Cost) => median(costs.map((each) => each[field]));
const millions = (value: number) => (value / 1e6).toFixed(2);

if (values.only !== "replies") {
  const shapes = ["at once", "awaited", "one SUBSCRIBE"] as const;
  const rows = [];
  for (const count of [filters / 10, filters]) {
    const results = await alternating(rounds, shapes, (shape) => manyFilters(count, shape));
    for (const [i, shape] of shapes.entries()) {
      rows.push([
        `${whole(count)}, ${shape}`,
        millions(middle(results[i], "micros")),
        millions(middle(results[i], "bytes")),
        whole(Math.min(...results[i].map(({ records }) => records))),
      ]);
    }
  }
  console.log(`\n${table(["filters", "processor s", "written MB", "records"], rows)}`);
}

if (values.only !== "filters") {
  const counts = [replies / 10, replies];
  const rows = (await alternating(rounds, counts, replyTopics)).map((runs, i) => {
    const sum = (field: keyof Cost) =>
      median(runs.map((tens) => tens.reduce((sum, each) => sum + each[field], 0)));
    const growth = (field: keyof Cost) =>
      median(runs.map((tens) => tens.at(-1)![field] / tens[0][field])).toFixed(2);
    return [
      whole(counts[i]),
      millions(sum("micros")),
      millions(sum("bytes")),
      growth("micros"),
      growth("bytes"),
    ];
  });
  const heads = ["reply topics", "processor s", "written MB", "time, last ten / first", "bytes"];
  console.log(`\n${table(heads, rows)}\n\nThe target is at most 1.5 in the last two columns.`);
}
