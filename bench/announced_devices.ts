/**
 * How soon the list has the devices that Zigbee2MQTT announces, what that costs a publisher, and the
 * memory of a broker that no page asks, beside a commit that reads no announcements. The memory is that
 * of `HEAD`, without uncommitted changes. A run fails if a figure is above its bound.
 *
 *     make bench BENCHES=bench/announced_devices.ts ARGS="--devices 200,2000"
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { releasedCommand } from "../tests/support/releases.ts";
import { ShortStart } from "../tests/operations/short_start.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { longestWait } from "./support/longest_wait.ts";
import { alternating, median, table, whole } from "./support/measure.ts";
import { announceHouse, nameOf } from "./support/zigbee_house.ts";

const { values: { devices, baseline, smoke } } = parseArgs({
  options: {
    devices: { type: "string", default: "200,2000" },
    baseline: { type: "string", default: "737c0b47" },
    smoke: { type: "boolean", default: false },
  },
});
const [SIZES, ROUNDS, SETTLE_MS, POLL_MS] = smoke
  ? [[20], 1, 0, 50]
  : [devices.split(",").map(Number), 5, 3_000, 1_000];

/** The memory of equal brokers differs by a few percent. */
const BOUNDS = { linesMs: 1_000, namesMs: 10_000, waitMs: 50, openWaitMs: 50, idleRatio: 1.03 };
const POLLS_WHILE_OPEN = 10;
const FIRST_SCREEN = "devices?limit=12&day=true";
const LIMITS = "limits: {max_message_size: 16MiB}";
const MIB = 1024 * 1024;

async function assertAllAnnounced(site: ShortStart, count: number): Promise<void> {
  const missing = new Set(Array.from({ length: count }, (_, i) => nameOf(i)));
  for (let page = 1; missing.size > 0; page++) {
    const { rows } = await site.read(`devices?limit=1000&page=${page}`);
    assert.ok(rows.length > 0, `${missing.size} devices are not listed as announced`);
    for (const { name, announced, values } of rows) {
      if (announced && values.some(({ unit }) => unit === "°C")) missing.delete(name);
    }
  }
}

/** Asks a broker that has only just started as its page does. */
async function visit(site: ShortStart, count: number) {
  await site.restart();
  await sleep(SETTLE_MS);
  using client = await WireClient.connected(site.port);
  const figures = { linesMs: Infinity, namesMs: Infinity };
  const began = performance.now();
  const isComplete = async () => {
    const { total, loading } = await site.read(FIRST_SCREEN);
    figures.namesMs = performance.now() - began;
    // The publisher has a line of its own.
    if (total > 1) figures.linesMs = Math.min(figures.linesMs, figures.namesMs);
    return !loading;
  };
  const stayOpen = async () => {
    for (let i = 0; i < POLLS_WHILE_OPEN; i++) {
      await sleep(POLL_MS);
      await site.read(FIRST_SCREEN);
    }
  };
  const waitMs = await longestWait(client, until("all names", isComplete, 120_000, POLL_MS));
  const openWaitMs = await longestWait(client, stayOpen());
  const openMib = site.broker.residentBytes() / MIB;
  await assertAllAnnounced(site, count);
  return { ...figures, waitMs, openWaitMs, openMib };
}

/** Returns the resident MiB of the baseline and of `HEAD`, once they have been sent the house again. */
async function idleMib(count: number): Promise<number[]> {
  await using stack = new AsyncDisposableStack();
  // Each has its own database, because the baseline cannot open one of `HEAD`.
  const sites = [];
  for (const commit of [baseline, "HEAD"]) {
    const site = stack.use(await ShortStart.open(LIMITS, "", releasedCommand(commit)));
    await announceHouse(site.port, count);
    sites.push(site);
  }
  const sizes = await alternating(ROUNDS, sites, async (site) => {
    await site.restart();
    await announceHouse(site.port, count);
    await sleep(SETTLE_MS);
    return site.broker.residentBytes() / MIB;
  });
  return sizes.map(median);
}

const lines = [];
for (const count of SIZES) {
  await using site = await ShortStart.open(LIMITS);
  const bytes = await announceHouse(site.port, count);
  const [visits] = await alternating(ROUNDS, [site], () => visit(site, count));
  const [linesMs, namesMs, waitMs, openWaitMs, openMib] = [
    "linesMs",
    "namesMs",
    "waitMs",
    "openWaitMs",
    "openMib",
  ]
    .map((key) => median(visits.map((each) => each[key])));
  const worst = Math.max(...visits.flatMap(({ waitMs, openWaitMs }) => [waitMs, openWaitMs]));
  const [before, now] = await idleMib(count);
  lines.push([
    ...[count, bytes / 1_000, linesMs, namesMs, waitMs, openWaitMs, worst, openMib].map(whole),
    ...[now, before].map((mib) => mib.toFixed(1)),
  ]);
  const figures = { linesMs, namesMs, waitMs, openWaitMs, idleRatio: now / before };
  if (!smoke && Object.entries(BOUNDS).some(([key, most]) => figures[key] > most)) {
    Deno.exitCode = 1;
  }
}
console.log(table(
  [
    "Devices",
    "Retained, kB",
    "Lines, ms",
    "All names, ms",
    "Longest wait, ms",
    "While open",
    "Worst",
    "Open, MiB",
    "No page, MiB",
    "Baseline",
  ],
  lines,
));
