/**
 * The rate of a burst into an `append` channel with default settings, beside an older executable.
 * A process can stay fast or slow for its whole life, so both brokers are started several times.
 * Each short run is compared with the other broker's run next to it.
 *
 *     deno run -A bench/burst.ts --beside /usr/bin/saguin --starts 8
 */
import { parseArgs } from "node:util";
import { APPEND, load, plainSaguin, type Running } from "./support/brokers.ts";
import type { LoadResult } from "./support/load.ts";
import { alternating, median, table, whole } from "./support/measure.ts";

const { values: { beside, starts, smoke } } = parseArgs({
  options: {
    beside: { type: "string" },
    starts: { type: "string", default: "8" },
    smoke: { type: "boolean", default: false },
  },
});
const [WARM_UP_MS, RUN_MS, RUNS] = smoke ? [0, 50, 1] : [1_500, 700, 4];
const loads = [[1, 20], [16, 64]].map(([connections, window]) => ({
  shape: { connections, window, level: 4, warmup: 100 },
  ours: [] as number[],
  theirs: [] as number[],
}));

for (let start = 0; start < (smoke ? 1 : Number(starts)); start++) {
  await using ours = await plainSaguin("this version", { channels: APPEND }).start();
  await using theirs = await plainSaguin("the other", { channels: APPEND }, beside).start();
  for (const each of loads) {
    const rate = (measure: number) => async (broker: Running) =>
      (await load<LoadResult>(broker, "load.ts", { ...each.shape, measure })).rate;
    if (!smoke) await alternating(1, [ours, theirs], rate(WARM_UP_MS));
    const rates = await alternating(RUNS, [ours, theirs], rate(RUN_MS));
    each.ours.push(...rates[0]);
    each.theirs.push(...rates[1]);
  }
}

console.log(table(
  ["connections x window", "a second", "the other", "median ratio"],
  loads.map(({ shape, ours, theirs }) => [
    `${shape.connections} x ${shape.window}`,
    whole(median(ours)),
    whole(median(theirs)),
    median(ours.map((rate, run) => rate / theirs[run])).toFixed(2),
  ]),
));
