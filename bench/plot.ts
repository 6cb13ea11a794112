/**
 * How long the page takes to plot one topic out of a large channel, and what that costs publishers.
 * The topic's records are spread evenly over the whole channel, which is the worst case for the index.
 *
 *     deno run -A bench/plot.ts [--smoke] [--records N]
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { Browser } from "../tests/interop/browser.ts";
import { ShortStart } from "../tests/operations/short_start.ts";
import { published } from "../tests/support/clients.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { median, table, whole } from "./support/measure.ts";
import { fill } from "./support/traffic.ts";

const { values: { smoke, records } } = parseArgs({
  args: Deno.args,
  options: { smoke: { type: "boolean" }, records: { type: "string" } },
});
const RECORDS = Number(records ?? (smoke ? 6_000 : 3_000_000));
const [ROUNDS, ROUND_MS] = smoke ? [1, 100] : [5, 2_000];
const PEAK = 900;

await using start = await ShortStart.open(
  "log_level: warn",
  "channels: {readings: {type: append, filter: plant/#, retention_bytes: none}}",
);

// One record in 300 belongs to the kiln, and one in 30 to the press.
const topicOf = (i: number) =>
  `plant/${i % 300 === 0 ? "kiln" : i % 30 === 1 ? "press" : `sensor-${i % 293}`}/readings`;
const reading = (celsius: number) => `{"celsius":${celsius},"bar":4.02,"state":"running"}`;
const half = RECORDS >> 1;
await fill(start.port, 0, half, topicOf, { payload: reading(21.5) });
await fill(start.port, 1, 2, topicOf, { payload: reading(PEAK) });
await fill(start.port, half, RECORDS, topicOf, { payload: reading(22.5) });
// After a restart, the broker has none of the index in its own memory.
await start.restart();

const routeOf = (device: string) => `messages/series?topic=plant/${device}/readings&from=-7d`;
const rows: string[][] = [];
const addRow = (name: string, values: number, points: number, times: number[]) =>
  rows.push([name, ...[values, points, times[0], median(times), Math.max(...times)].map(whole)]);
for (const device of ["kiln", "press"]) {
  const times = [];
  let series;
  for (let round = 0; round < ROUNDS; round++) {
    const began = performance.now();
    series = await start.read(routeOf(device));
    times.push(performance.now() - began);
  }
  assert.ok(series.complete && series.values.includes(device === "press" ? PEAK : 22.5));
  addRow(`${device}, the route`, series.count, series.values.length, times);
}

if (!smoke) {
  await using browser = Browser.start();
  const [times, count] = [[] as number[], Math.ceil(RECORDS / 300)];
  for (let round = 0; round < ROUNDS; round++) {
    await browser.open({ url: start.link });
    await browser.until("#updated", "^live$");
    times.push(
      await browser.evaluate<number>(`new Promise((resolve) => {
        const began = performance.now();
        location.hash = "topics?topic=plant/kiln/readings";
        const check = () => document.querySelector("#plot canvas")
          ? requestAnimationFrame(() => resolve(performance.now() - began))
          : requestAnimationFrame(check);
        check();
      })`),
    );
    await browser.until("#plot .figures", `values ${whole(count)}`);
  }
  addRow("kiln, click to plot in Chromium", count, count, times);
}
console.log(`${whole(RECORDS)} records in one channel, SQLite, ${ROUNDS} rounds\n`);
console.log(table(["plot", "values", "points", "first ms", "median ms", "slowest ms"], rows));

// The publisher sends one message at a time, with a pause of a millisecond.
using publisher = await WireClient.connected(start.port);
const cases = [
  { name: "no plot", pauseMs: undefined },
  { name: "a plot every second", pauseMs: 1_000 },
  { name: "plots without a pause", pauseMs: 0 },
].map((each) => ({ ...each, times: [] as number[] }));
for (let round = 0; round < ROUNDS; round++) {
  for (const { pauseMs, times } of cases) {
    const end = performance.now() + ROUND_MS;
    const plotting = async () => {
      while (pauseMs !== undefined && performance.now() < end) {
        const pause = sleep(Math.min(pauseMs, ROUND_MS));
        await (await start.ask(`operations/${routeOf("kiln")}`)).arrayBuffer();
        await pause;
      }
    };
    const plots = plotting();
    for (; performance.now() < end; await sleep(1)) {
      const began = performance.now();
      await published(publisher, "plant/live/readings", reading(20));
      times.push(performance.now() - began);
    }
    await plots;
  }
}
const p99 = (times: number[]) => times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.99)];
console.log(
  "\n" + table(
    ["QoS 1 publishes during", "publishes", "median ms", "p99 ms", "p99 against no plot"],
    cases.map(({ name, times }) => [
      name,
      whole(times.length),
      ...[median(times), p99(times), p99(times) / p99(cases[0].times)].map((n) => n.toFixed(2)),
    ]),
  ),
);
