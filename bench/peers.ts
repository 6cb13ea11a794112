/**
 * Speed and memory beside other brokers, and the table of who stores before it answers. It takes about six
 * minutes and wants a quiet machine. `--write` puts the tables into RESULTS.md and draws its graph.
 * `--only` selects parts, and the comparisons are then not written. NEWER_MOSQUITTO names mosquitto 2.1.
 *
 *     make bench BENCHES=bench/peers.ts ARGS=--write
 *     make bench BENCHES=bench/peers.ts ARGS='--only saturation'
 */
import { parseArgs } from "node:util";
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
import { saturationRows } from "./peers/saturation.ts";
import { amqpRows, jobRows, loginRows } from "./peers/workloads.ts";

const { values: { only, rounds, smoke, write } } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
    write: { type: "boolean", default: false },
  },
});
if (smoke && write) throw new Error("a smoke run is too short for figures: leave out --write");
const plan: Plan = { rounds: smoke ? 1 : Number(rounds), smoke };
const [busy] = Deno.loadavg();

await using running = new AsyncDisposableStack();
let started: Peers | undefined;
const peers = async () => started ??= running.use(await Peers.start(plan));
let storing: Storing[] | undefined;
const PARTS: Record<string, () => Promise<Comparison[]>> = {
  saturation: () => saturationRows(plan),
  async storing() {
    storing = await publishing(await peers(), plan);
    return [];
  },
  jobs: async () => jobRows(await peers(), plan),
  amqp: async () => amqpRows(await peers(), plan),
  logins: () => loginRows(plan),
  idle: () => idleRows(plan),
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
const conditions =
  `${plan.rounds > 1 ? `Medians of ${plan.rounds} alternating runs` : "One run"} on ${day}, ` +
  `${navigator.hardwareConcurrency} cores (${Deno.build.arch}), load average ${
    busy.toFixed(1)
  } before.`;
console.log(conditions);
if (storing !== undefined) console.log(`\n${storingTable(storing)}`);
console.log(`\n${comparisonsTable(comparisons)}`);

function writeBlock(name: string, block: string): void {
  const results = new URL("RESULTS.md", import.meta.url);
  const text = replaceBlock(Deno.readTextFileSync(results), name, `${conditions}\n\n${block}`);
  Deno.writeTextFileSync(results, text);
}

if (write && only === undefined) writeBlock("comparisons", comparisonsTable(comparisons));
if (write && storing !== undefined) {
  writeBlock("storing", storingTable(storing));
  Deno.writeTextFileSync(new URL("storing.svg", import.meta.url), graph(storing, conditions));
}
