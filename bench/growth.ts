/**
 * Ten times the fleet, ten times the cost: what one job costs the broker in processor time while something
 * beside it grows tenfold and a hundredfold.
 *
 *     bench/growth.ts [--only records,values] [--provider sqlite] [--smoke]
 *
 * It fails when a job costs more than three times what it cost at the smallest size. The only absolute time
 * that is judged is a start with 10,000 sessions and 100,000 waiting messages. `--smoke` is the short form, with two smaller sizes.
 */
import { parseArgs } from "node:util";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  temporaryPlace,
} from "../tests/support/broker_process.ts";
import { sleep } from "../tests/support/wait.ts";
import { connections, filters, users, vehicles } from "./growth/clients.ts";
import { sleepers, tables } from "./growth/pairs.ts";
import { type Measure, type ProviderKind, type Scene, stopAndStart } from "./growth/scene.ts";
import { channels, jobs, messages, records, values } from "./growth/stored.ts";
import { whole } from "./support/measure.ts";

const SCENES = [
  vehicles,
  connections,
  records,
  values,
  filters,
  jobs,
  messages,
  users,
  channels,
  sleepers,
  tables,
];
const LIMITS = "max_connect_rate: none\nmax_connections: 12000\nmax_subscriptions: 12000";

const MOST_GROWTH = 3;

/** The compiler, the collector and other programs only ever add time, so a row that looks bad is tried again. */
const MOST_ROUNDS = 12;
const REST_MS = 300;

const { values: options } = parseArgs({
  args: Deno.args,
  options: { only: { type: "string" }, provider: { type: "string" }, smoke: { type: "boolean" } },
});

/** The least of some rounds. The very first of a row runs code that is not compiled yet. */
async function least(
  measure: Measure,
  broker: BrokerProcess,
  size: number,
  allowed: number,
): Promise<number> {
  const rounds = measure === stopAndStart ? 1 : !options.smoke ? 3 : allowed === Infinity ? 2 : 1;
  let best = Infinity;
  for (let round = 0; round < rounds || best > allowed && round < MOST_ROUNDS; round++) {
    if (round >= rounds) await sleep(REST_MS);
    best = Math.min(best, await measure(broker, size));
  }
  return best;
}

/** Prints the rows of a scene. @return those that grew */
async function play(scene: Scene, provider: ProviderKind): Promise<string[]> {
  const place = temporaryPlace();
  const config: BrokerOptions = {
    provider,
    snapshotDir: place.directory,
    logLevel: "warn",
    limits: LIMITS,
    ...scene.config(place),
  };
  await using broker = await BrokerProcess.start(() => configurationText(place, config), place);
  const configure = (more: BrokerOptions) =>
    broker.configure(() => configurationText(place, { ...config, ...more }));
  const sizes = options.smoke ? scene.shortSizes : scene.sizes;
  const rows = Object.entries(scene.rows).map(([name, measure]) => ({
    name,
    measure,
    costs: [] as number[],
  }));
  for (const [i, size] of sizes.entries()) {
    await scene.grow(broker, sizes[i - 1] ?? 0, size, configure);
    for (const { measure, costs } of rows) {
      costs.push(await least(measure, broker, size, MOST_GROWTH * (costs[0] ?? Infinity)));
    }
  }
  scene.end?.();
  return rows.flatMap(({ name, costs }) => {
    const growth = Math.max(...costs.slice(1)) / costs[0];
    const cells = [
      `${whole(sizes[0])} ${scene.name}`,
      name,
      provider,
      ...costs.map(microseconds),
      growth.toFixed(1),
    ];
    console.log(`| ${cells.join(" | ")} |`);
    return growth <= MOST_GROWTH ? [] : `${scene.name}: ${name} (${provider})`;
  });
}

function microseconds(seconds: number): string {
  return seconds < 1e-5 ? (seconds * 1e6).toFixed(1) : whole(seconds * 1e6);
}

const names = SCENES.map(({ name }) => name);
const only = options.only?.split(",") ?? names;
if (!only.every((name) => names.includes(name))) throw new Error(`--only takes some of ${names}`);
const heads = [
  "1x is",
  "Microseconds for",
  "Provider",
  "1x",
  ...options.smoke ? ["more"] : ["10x", "100x"],
  "Growth",
];
console.log(`| ${heads.join(" | ")} |\n|${"---|".repeat(heads.length)}`);
const grown: string[] = [];
for (const scene of SCENES.filter(({ name }) => only.includes(name))) {
  for (const provider of scene.providers) {
    if ((options.provider ?? provider) === provider) grown.push(...await play(scene, provider));
  }
}
if (grown.length > 0) throw new Error(`grew by more than its job:\n${grown.join("\n")}`);
