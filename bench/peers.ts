/**
 * The headline figures: speed and memory beside other brokers. It takes about 15 minutes and wants a
 * quiet machine. `--write` puts them into RESULTS.md and the README, and draws the graph.
 * NEWER_MOSQUITTO names another mosquitto than conda-forge's, and NATS_BIN another NATS than that
 * of peers/nats.sh, from 2.10 on.
 *
 *     make headline
 *     make bench BENCHES=bench/peers.ts ARGS='--only jobs,house'
 */
import { parseArgs } from "node:util";
import { runToEnd } from "../tests/support/broker_process.ts";
import { dayRows, deliveryRows } from "./peers/delivering.ts";
import { flushTimes } from "./peers/disk.ts";
import { idleRows } from "./peers/idle.ts";
import { graph } from "./peers/graph.ts";
import { Peers } from "./peers/contenders.ts";
import { publishing } from "./peers/publishing.ts";
import {
  type Comparison,
  comparisonsTable,
  type Plan,
  replaceBlock,
  type Storing,
  storingTable,
} from "./peers/report.ts";
import { readmeFigures } from "./peers/readme.ts";
import { addedTableRows, houseRows } from "./peers/tables.ts";
import { amqpRows, jobRows, loginRows } from "./peers/workloads.ts";

const { values: { only, rounds, smoke, write } } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
    write: { type: "boolean", default: false },
  },
});
const { stdout: build } = await runToEnd(["--version"]);
if (write && (smoke || only !== undefined || !/portable|compiled/.test(build))) {
  throw new Error("--write takes a whole run on a built executable: use make headline");
}
const plan: Plan = { rounds: smoke ? 1 : Number(rounds), smoke };
console.error(`The load average is ${Deno.loadavg()[0].toFixed(1)}.`);
const flush = flushTimes();

await using running = new AsyncDisposableStack();
let started: Peers | undefined;
const peers = async () => started ??= running.use(await Peers.start(plan));
let storing: Storing[] | undefined;
const PARTS: Record<string, () => Promise<Comparison[]>> = {
  idle: () => idleRows(plan),
  house: () => houseRows(plan),
  many: () => addedTableRows(plan),
  day: async () => dayRows(await peers(), plan),
  delivery: async () => deliveryRows(await peers(), plan),
  async storing() {
    storing = await publishing(await peers(), plan);
    return [];
  },
  jobs: async () => jobRows(await peers(), plan),
  amqp: async () => amqpRows(await peers(), plan),
  logins: () => loginRows(plan),
};
const parts = only?.split(",") ?? Object.keys(PARTS);
const unknown = parts.find((part) => !Object.hasOwn(PARTS, part));
if (unknown !== undefined) {
  throw new Error(`"${unknown}" is not a part; there are ${Object.keys(PARTS).join(", ")}`);
}
const comparisons: Comparison[] = [];
for (const part of parts) {
  console.error(`${Math.round(performance.now() / 1000)} s: ${part} ...`);
  comparisons.push(...await PARTS[part]());
}

const day = new Date().toISOString().slice(0, 10);
const conditions = `Measured with saguin ${build.split(" ")[1]} on ${day}, ` +
  `on ${navigator.hardwareConcurrency} cores (${Deno.build.arch}). ` +
  `The disk takes ${flush.overwritten.toFixed(2)} ms for a flush, ` +
  `or ${flush.appended.toFixed(2)} ms if the file grows.`;
console.log(conditions);
if (storing !== undefined) console.log(`\n${storingTable(storing)}`);
console.log(`\n${comparisonsTable(comparisons)}`);

function writeBlock(path: string, name: string, block: string): void {
  const file = new URL(path, import.meta.url);
  const text = replaceBlock(Deno.readTextFileSync(file), name, `${conditions}\n\n${block}`);
  Deno.writeTextFileSync(file, text);
}

if (write && storing !== undefined) {
  writeBlock("RESULTS.md", "comparisons", comparisonsTable(comparisons));
  writeBlock("RESULTS.md", "storing", storingTable(storing));
  writeBlock("../README.md", "headline", readmeFigures(storing, comparisons));
  Deno.writeTextFileSync(new URL("storing.svg", import.meta.url), graph(storing, conditions));
}
