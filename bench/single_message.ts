/**
 * The processor time of a delivery when devices send one message at a time, on ordinary topics and
 * with clean sessions. The floor (support/relay.ts) and mosquitto get the same load in the same run.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/single_message.ts --beside /usr/bin/saguin
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { freePort } from "../tests/support/ports.ts";
import { mosquitto, plainSaguin, start } from "./support/brokers.ts";
import { Lockstep } from "./support/lockstep.ts";
import { alternating, median, table, threadMicros } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    beside: { type: "string" },
    rounds: { type: "string", default: "5" },
    deliveries: { type: "string", default: "20000" },
    smoke: { type: "boolean", default: false },
  },
});
const rounds = values.smoke ? 1 : Number(values.rounds);
const deliveries = values.smoke ? 400 : Number(values.deliveries);
/** The runtime compiles hot code during these rounds, which are not counted. */
const WARM_UP_ROUNDS = values.smoke ? 0 : 2;

/** The target is a multiple of the floor. */
const LOADS = [
  { name: "100 pairs", publishers: 100, subscribers: 1, target: 1.5 },
  { name: "1 to 200", publishers: 1, subscribers: 200, target: 2 },
].flatMap((load) => ([0, 1] as const).map((qos) => ({ ...load, qos })));

function startFloor() {
  const port = freePort();
  const script = fileURLToPath(new URL("support/relay.ts", import.meta.url));
  return start("floor", port, Deno.execPath(), ["run", "--no-config", "-N", script, `${port}`]);
}

await using running = new AsyncDisposableStack();
const brokers = [
  running.use(await plainSaguin("saguin", {}).start()),
  running.use(await startFloor()),
  running.use(await mosquitto.start()),
];
if (values.beside !== undefined) {
  brokers.push(running.use(await plainSaguin("beside", {}, values.beside).start()));
}

const rows: string[][] = [];
for (const load of LOADS) {
  using connected = new DisposableStack();
  const subjects = [];
  for (const { port, pid } of brokers) {
    subjects.push({ pid, clients: connected.use(await Lockstep.connect(port, load)) });
  }
  const results = await alternating(WARM_UP_ROUNDS + rounds, subjects, async ({ pid, clients }) => {
    const spent = () => threadMicros(pid).reduce((sum, each) => sum + each);
    const before = spent();
    const delivered = await clients.run(deliveries);
    return (spent() - before) / delivered;
  });
  const micros = results.map((runs) => median(runs.slice(WARM_UP_ROUNDS)));
  const [ours, floor] = micros;
  rows.push([
    `${load.name}, QoS ${load.qos}`,
    ...micros.map((each) => `${each.toFixed(1)} (${(each / floor).toFixed(2)})`),
    `${load.target} times`,
    ours <= load.target * floor ? "yes" : "no",
  ]);
}
const names = brokers.map(({ name }) => name);
console.log(table(["µs a delivery (x floor)", ...names, "target", "reached"], rows));
