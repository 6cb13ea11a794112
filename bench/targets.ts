/**
 * The targets of speed, each beside its peer, and the table of who stores before it answers. It takes about seven
 * minutes and wants a quiet machine. `--write` puts the tables into RESULTS.md and draws the README's graph.
 *
 *     make bench BENCHES=bench/targets.ts ARGS=--write
 */
import { parseArgs } from "node:util";
import { diskRows, idleRows } from "./targets/footprint.ts";
import { graph } from "./targets/graph.ts";
import { Peers } from "./targets/peers.ts";
import { publishing } from "./targets/publishing.ts";
import { type Plan, replaceBlock, storingTable, targetsTable } from "./targets/report.ts";
import { amqpRows, jobRows, loginRows } from "./targets/workloads.ts";

const { values: { rounds, smoke, write } } = parseArgs({
  options: {
    rounds: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
    write: { type: "boolean", default: false },
  },
});
if (smoke && write) throw new Error("a smoke run is too short for figures: leave out --write");
const plan: Plan = { rounds: smoke ? 1 : Number(rounds), smoke };
const [busy] = Deno.loadavg();

function step<T>(what: string, run: () => T): T {
  console.error(`${Math.round(performance.now() / 1000)} s: ${what} ...`);
  return run();
}

await using peers = await Peers.start(plan);
const { storing, targets } = await step("publishes", () => publishing(peers, plan));
targets.push(
  ...await step("jobs", () => jobRows(peers, plan)),
  ...await step("AMQP", () => amqpRows(peers, plan)),
  ...await step("logins", () => loginRows(plan)),
  ...await step("disk", () => diskRows(plan)),
  ...await step("idle connections", () => idleRows(plan)),
);

const day = new Date().toISOString().slice(0, 10);
const conditions =
  `${plan.rounds > 1 ? `Medians of ${plan.rounds} alternating runs` : "One run"} on ${day}, ` +
  `${navigator.hardwareConcurrency} cores (${Deno.build.arch}), load average ${
    busy.toFixed(1)
  } before.`;
const blocks = { storing: storingTable(storing), targets: targetsTable(targets) };
console.log([conditions, ...Object.values(blocks)].join("\n\n"));
if (write) {
  const results = new URL("RESULTS.md", import.meta.url);
  let text = Deno.readTextFileSync(results);
  for (const [name, block] of Object.entries(blocks)) {
    text = replaceBlock(text, name, `${conditions}\n\n${block}`);
  }
  Deno.writeTextFileSync(results, text);
  Deno.writeTextFileSync(new URL("storing.svg", import.meta.url), graph(storing, conditions));
}
