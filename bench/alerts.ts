/**
 * What ten alert rules add to an ordinary day of 2,000 devices, and to an idle broker. Both brokers
 * get the same readings at the same time, and no alert changes its state.
 *
 *     deno run -A bench/alerts.ts --seconds 60
 */
import { parseArgs } from "node:util";
import { sleep } from "../tests/support/wait.ts";
import { plainSaguin } from "./support/brokers.ts";
import { Fleet } from "./support/fleet.ts";
import {
  median,
  residentBytes,
  table,
  threadMicros,
  whole,
  writtenBytes,
} from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "60" },
    smoke: { type: "boolean", default: false },
  },
});
const seconds = values.smoke ? 0.2 : Number(values.seconds);
const DEVICES = values.smoke ? 10 : 2_000;
const RATE = 50;
const RESTS = 7;
const restSeconds = values.smoke ? 0.05 : 10;

const ingest = "routes: [{filter: site/#, table: readings, " +
  "columns: {value: REAL, unit: TEXT, battery: INTEGER}}]";
const RULES = [
  "value: value, above: 200",
  "value: value, above: 150, for: 10m",
  "value: value, below: 0, keep_firing_for: 1h",
  "value: value, above: 120, below: 5, topic: site/+",
  "value: value, above: 100, by: unit",
  "value: battery, below: 5, keep_firing_for: 1d",
  "value: battery, equals: 0",
  "value: unit, equals: error",
  "silent_for: 6h",
  "value: battery, silent_for: 1d",
].map((rule, i) => `  rule${i}: {table: readings, ${rule}}`);
const alerts = ["rules:", ...RULES].join("\n");

await using running = new AsyncDisposableStack();
const subjects: { readonly pid: number; readonly fleet: Fleet }[] = [];
for (const options of [{ ingest }, { ingest, alerts }]) {
  const { pid, port } = running.use(await plainSaguin("table", options).start());
  subjects.push({ pid, fleet: running.use(await Fleet.connect(port, DEVICES)) });
}
// The rules get to know every device, and the runtime compiles the hot code.
await Promise.all(subjects.map(({ fleet }) => fleet.publish(3 * DEVICES, 200)));

/** Returns what each broker spends on `work`, without alerts first. */
function costs(work: (fleet: Fleet) => Promise<unknown>) {
  return Promise.all(subjects.map(async ({ pid, fleet }, i) => {
    const micros = () => threadMicros(pid).reduce((sum, each) => sum + each);
    await sleep(i * 1000 / RATE / subjects.length);
    const before = { micros: micros(), bytes: writtenBytes(pid) };
    await work(fleet);
    return { micros: micros() - before.micros, bytes: writtenBytes(pid) - before.bytes };
  }));
}

const count = RATE * seconds;
const busy = await costs((fleet) => fleet.publish(count, RATE));
// The median leaves out the last checkpoint and the collection of the readings' garbage.
const rests: (typeof busy)[] = [];
for (let i = 0; i < RESTS; i++) rests.push(await costs(() => sleep(restSeconds * 1000)));
const idle = (cost: "micros" | "bytes") =>
  subjects.map((_, i) => median(rests.map((rest) => rest[i][cost])) / restSeconds);

const row = (
  what: string,
  [off, on]: number[],
  target = "",
) => [what, whole(off), whole(on), off === 0 ? "" : (on / off).toFixed(2), target];
console.log(
  table(
    [`${whole(DEVICES)} devices`, "no alerts", "ten rules", "ratio", "target"],
    [
      row(
        `${RATE} a second: processor µs a message`,
        busy.map(({ micros }) => micros / count),
        "1.10",
      ),
      row("bytes written a message", busy.map(({ bytes }) => bytes / count)),
      row("idle: processor µs a second", idle("micros")),
      row("bytes written a second", idle("bytes")),
      row("resident MiB", subjects.map(({ pid }) => residentBytes(pid) / 2 ** 20)),
    ],
  ),
);
