/**
 * New durable devices each read the stored records of three topics of their own, with one SUBSCRIBE for
 * each topic or one for all. Prints the broker's processor time, and how many devices got everything.
 * Ends with code 1 if a device of this clone's broker missed a record or got one twice.
 *
 *     deno run -A bench/new_readers.ts --baseline ../release/bin/saguin
 */
import { parseArgs } from "node:util";
import { sleep, within } from "../tests/support/wait.ts";
import { APPEND, type Contender, saguin } from "./support/brokers.ts";
import { BenchClient } from "./support/client.ts";
import { alternating, median, processorSeconds, table, whole } from "./support/measure.ts";
import { fill, forEach } from "./support/traffic.ts";
import { encodeSubscribe } from "../tests/support/mqtt_bytes.ts";

const TOPICS = 3;
const [PUBLISH, PUBACK, SUBACK] = [3, 4, 9];
/** A broker that has sent nothing for so long is taken to have skipped the rest. */
const QUIET_MS = 5_000;

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    devices: { type: "string" },
    records: { type: "string", default: "10" },
    rounds: { type: "string" },
    stay: { type: "string" },
    shapes: { type: "string", default: "late,awaited,pipelined,together" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(
    "bench/new_readers.ts [--baseline EXECUTABLE] [--devices 2000] [--records 10 a topic] [--rounds 3] " +
      "[--stay 32 seconds] [--shapes late,awaited,pipelined,together] [--smoke]",
  );
  Deno.exit(0);
}
const devices = Number(values.devices ?? (values.smoke ? 50 : 2_000));
const rounds = Number(values.rounds ?? (values.smoke ? 1 : 3));
const owed = TOPICS * Number(values.records);
/** The devices stay beyond their first 30 seconds, so that the work at the end of those counts too. */
const stayMs = Number(values.stay ?? (values.smoke ? 0 : 32)) * 1_000;

interface Shape {
  /** Returns a device's SUBSCRIBEs in batches. It awaits the answers to a batch before the next. */
  batches(topics: string[]): string[][][];
  /** It also awaits the first topic's records, so its later filters always find the position moved. */
  readonly isLate?: boolean;
}

const oneByOne = (topics: string[]) => topics.map((topic) => [[topic]]);
const SHAPES: Record<string, Shape> = {
  late: { batches: oneByOne, isLate: true },
  awaited: { batches: oneByOne },
  pipelined: { batches: (topics) => [topics.map((topic) => [topic])] },
  together: { batches: (topics) => [[topics]] },
};

const topicOf = (device: number, topic: number) => `bench/${device}/${topic}`;

/** Acknowledges and counts deliveries until the client is closed. Returns once it has subscribed. */
async function read(
  client: BenchClient,
  shape: Shape,
  topics: string[],
  delivered: (count: number) => void,
) {
  const firstTopic = Promise.withResolvers<void>();
  let count = 0;
  const unanswered: (() => void)[] = [];
  const answers: number[] = [];
  void client.run((first, bytes, at) => {
    if (first >> 4 === SUBACK) unanswered.shift()!();
    if (first >> 4 !== PUBLISH) return;
    const id = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
    answers.push(PUBACK << 4, 2, bytes[id], bytes[id + 1]);
    delivered(++count);
    if (count === owed / TOPICS) firstTopic.resolve();
  }, () => client.write(Uint8Array.from(answers.splice(0))));
  for (const batch of shape.batches(topics)) {
    const answered = batch.map(() => new Promise<void>((resolve) => unanswered.push(resolve)));
    for (const [i, filters] of batch.entries()) {
      const subscriptions = filters.map((filter) => ({ filter, qos: 1 }));
      await client.write(encodeSubscribe({ level: 5, packetId: i + 1, subscriptions }));
    }
    await Promise.all(answered);
    if (shape.isLate) await within("the first topic's records", firstTopic.promise);
  }
}

async function run(contender: Contender, shape: Shape) {
  await using broker = await contender.start();
  const { port, pid } = broker;
  await fill(
    port,
    0,
    devices * owed,
    (i) => topicOf(i % devices, Math.floor(i / devices) % TOPICS),
  );
  using clients = new DisposableStack();
  const counts = new Array<number>(devices).fill(0);
  const [before, began] = [processorSeconds(pid), performance.now()];
  let last = began;
  await forEach(0, devices, async (device) => {
    const client = await BenchClient.open(port, {
      level: 5,
      clientId: `d${device}`,
      expiry: 3_600,
    });
    clients.defer(() => client.close());
    const topics = Array.from({ length: TOPICS }, (_, topic) => topicOf(device, topic));
    await read(client, shape, topics, (count) => {
      counts[device] = count;
      last = performance.now();
    });
  });
  await sleep(stayMs);
  while (counts.some((count) => count < owed) && performance.now() - last < QUIET_MS) {
    await sleep(50);
  }
  return {
    processor: processorSeconds(pid) - before,
    seconds: (last - began) / 1_000,
    complete: counts.filter((count) => count === owed).length,
    records: counts.reduce((sum, count) => sum + count),
  };
}

const brokers = [saguin("this clone", { channels: APPEND })];
if (values.baseline) brokers.push(saguin("baseline", { channels: APPEND }, values.baseline));
const rows: string[][] = [];
for (const shape of values.shapes.split(",")) {
  if (!(shape in SHAPES)) throw new Error(`${shape} is none of ${Object.keys(SHAPES).join(", ")}`);
  console.error(`${shape} ...`);
  const results = await alternating(rounds, brokers, (broker) => run(broker, SHAPES[shape]));
  const costs = results.map((runs) => median(runs.map(({ processor }) => processor)));
  for (const [i, runs] of results.entries()) {
    rows.push([
      `${shape}, ${brokers[i].name}`,
      costs[i].toFixed(2),
      values.baseline ? (costs[i] / costs[1]).toFixed(2) : "-",
      median(runs.map(({ seconds }) => seconds)).toFixed(2),
      whole(Math.min(...runs.map(({ complete }) => complete))),
      whole(Math.min(...runs.map(({ records }) => records))),
    ]);
  }
  if (results[0].some(({ complete }) => complete < devices)) Deno.exitCode = 1;
}
console.log(
  `\n${whole(devices)} devices are owed ${
    whole(devices * owed)
  } records. Times are medians, and counts the worst of ${rounds}.\n`,
);
console.log(
  table(
    ["SUBSCRIBEs", "processor s", "ratio", "last record s", "complete devices", "records"],
    rows,
  ),
);
