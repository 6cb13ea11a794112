/**
 * Processor time a message by thread, and memory of idle connections. These bear a busy machine better than
 * rates do, so they show what a change has cost beside the executable from before it.
 *
 *     deno run -A bench/cost.ts --beside /usr/bin/saguin --rounds 3
 */
import { parseArgs } from "node:util";
import { APPEND, load, saguin } from "./support/brokers.ts";
import { idleMemory } from "./support/idle_memory.ts";
import { alternating, median, table, threadMicros, whole } from "./support/measure.ts";

const { values: { beside, rounds, smoke } } = parseArgs({
  options: {
    beside: { type: "string" },
    rounds: { type: "string", default: "3" },
    smoke: { type: "boolean", default: false },
  },
});
const measure = smoke ? 100 : 700;
const fan = { consumers: 1, window: 256 };
const LOADS = [
  ["channel, 8 x 64", "load.ts", { topic: "bench", connections: 8, window: 64 }],
  ["channel, 1 x 1", "load.ts", { topic: "bench" }],
  ["channel, QoS 0, delivered", "fan.ts", { ...fan, topic: "tail/0", qos: 0 }],
  ["channel, QoS 1, delivered", "fan.ts", { ...fan, topic: "tail/1", qos: 1 }],
  ["broadcast, QoS 0, delivered", "fan.ts", { ...fan, topic: "plain", qos: 0 }],
  ["broadcast, QoS 1, delivered", "fan.ts", { ...fan, topic: "plain", qos: 1 }],
  ["jobs, 8 workers", "workers.ts", {
    topic: "jobs",
    filter: "$saguin/queue/jobs",
    workers: 8,
    backlog: 1_000,
  }],
] as const;

const channels = `${APPEND}\ntail: {type: append, start: tail}\njobs: {type: queue}`;
const contenders = [saguin("this", { channels })];
if (beside !== undefined) contenders.push(saguin("beside", { channels }, beside));

await using running = new AsyncDisposableStack();
const brokers = [];
for (const contender of contenders) {
  const broker = running.use(await contender.start());
  const connections = smoke ? 100 : 10_000;
  const { before, idle } = await idleMemory(broker, {
    connections,
    level: 4,
    settleMs: measure,
    idleMs: 0,
  });
  console.log(
    `${broker.name}: ${before >> 20} MiB, ${idle >> 20} with ${whole(connections)} connections`,
  );
  brokers.push(broker);
}

const rows: string[][] = [];
for (const [what, file, options] of LOADS) {
  const level = file === "workers.ts" ? undefined : 4;
  const results = await alternating(smoke ? 1 : Number(rounds), brokers, async (broker) => {
    const before = threadMicros(broker.pid);
    const { rate } = await load<{ rate: number }>(broker, file, {
      ...options,
      level,
      payload: 128,
      warmup: 0,
      measure,
    });
    return [
      rate,
      ...threadMicros(broker.pid).map((micros, i) =>
        (micros - before[i]) / (rate * measure / 1000)
      ),
    ];
  });
  for (const [i, runs] of results.entries()) {
    const [rate, ...micros] = runs[0].map((_, at) => median(runs.map((run) => run[at])));
    rows.push([what, brokers[i].name, whole(rate), ...micros.map((each) => each.toFixed(2))]);
  }
}
console.log(table(["", "", "a second", "loop, us", "workers, us", "runtime, us"], rows));
