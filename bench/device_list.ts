/**
 * How soon the front page names the devices of a large site, what an open page costs a publisher, and
 * what a broker does without one, beside 0.8.0. A run fails if a figure is above its bound.
 *
 *     make bench BENCHES=bench/device_list.ts ARGS="--devices 500,5000"
 */
import { parseArgs } from "node:util";
import { releasedCommand } from "../tests/support/releases.ts";
import { Browser } from "../tests/interop/browser.ts";
import { ShortStart } from "../tests/operations/short_start.ts";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { openDatabase } from "../tests/support/database.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { longestWait, SENSOR } from "./support/longest_wait.ts";
import { alternating, costOf, median, processorSeconds, table, whole } from "./support/measure.ts";

const { values: { devices, smoke } } = parseArgs({
  options: {
    devices: { type: "string", default: "500,5000" },
    smoke: { type: "boolean", default: false },
  },
});
const [SIZES, ROUNDS, OPEN_MS] = smoke
  ? [[20], 1, 500]
  : [devices.split(",").map(Number), 5, 8_000];
const BOUNDS = { firstScreenMs: 1_000, waitMs: 50, idleRatio: 1.1 };
const ROWS_OF_A_DEVICE = 96;

const ROUTES = `routes:
  - {filter: home/+, table: home, columns: {temperature: REAL, humidity: REAL, battery: REAL},
     rollups: [{table: home_hourly, every: 1h, by: [_topic], values: [temperature]}]}`;

/** Each device sends a reading and its status. */
async function report(port: number, count: number): Promise<void> {
  using client = await WireClient.connected(port);
  for (let from = 0; from < count; from += 10) {
    for (let i = from; i < from + 10; i++) {
      const [topic, packetId] = [`home/d${i}`, 2 * i + 1];
      await client.publish({ topic, payload: JSON.stringify(SENSOR), qos: 1, packetId });
      const status = { topic: `${topic}/availability`, payload: "online", retain: true };
      await client.publish({ ...status, qos: 1, packetId: packetId + 1 });
    }
    for (let i = 0; i < 20; i++) await client.expect("puback");
  }
}

/** Returns a site whose devices have reported every quarter of an hour for a day. */
async function siteOf(count: number): Promise<ShortStart> {
  const site = await ShortStart.open("", `ingest:\n  ${ROUTES}`);
  await site.broker.stop();
  using database = openDatabase(site.broker.database);
  const rows = count * ROWS_OF_A_DEVICE;
  database.exec(`
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rows})
    INSERT INTO home(_topic, _received_at, doc)
    SELECT format('home/d%d', i % ${count}), ${Date.now()} - (${rows} - i) * 900000 / ${count},
      format('{"temperature":%.2f,"humidity":%d,"battery":90}', i % 2999 / 100.0, i % 97) FROM n`);
  await site.broker.startAgain();
  const behind = database.prepare(`SELECT 1 FROM saguin_rollups WHERE up_to < ${rows}`);
  await until("the rollup", () => behind.get() === undefined, 600_000, 500);
  await report(site.port, count);
  return site;
}

/** Resolves in the first frame with lines. The driver's own waiting looks only twice a second. */
const FIRST_LINES = `new Promise(function look(resolve) {
  const text = document.querySelector("#devices")?.textContent;
  requestAnimationFrame(() => /d\\d+[^]*humidity/.test(text) ? resolve() : look(resolve));
})`;

/** Opens the page of a broker that has only just started, and leaves it open. */
async function visit(site: ShortStart, browser: Browser) {
  await browser.open({ url: `${site.url}/health` });
  await site.restart();
  await sleep(smoke ? 0 : 3_000);
  using client = await WireClient.connected(site.port);
  const figures = { firstScreenMs: 0, cores: 0 };
  const looking = async () => {
    const began = performance.now();
    await browser.go(site.link);
    await browser.evaluate(FIRST_LINES);
    figures.firstScreenMs = performance.now() - began;
    await until(
      "all rows",
      async () => !(await site.read("devices?limit=1")).loading,
      120_000,
      1_000,
    );
    const spent = processorSeconds(site.broker.pid);
    await sleep(OPEN_MS);
    figures.cores = 1_000 * (processorSeconds(site.broker.pid) - spent) / OPEN_MS;
  };
  return { waitMs: await longestWait(client, looking()), ...figures };
}

/** Returns the processor time of a message without a page, as a ratio to that of 0.8.0. */
async function withoutPage(count: number): Promise<number> {
  await using stack = new AsyncDisposableStack();
  const brokers = [];
  for (const commit of ["fd7531d2", "HEAD"]) {
    const broker = `operations: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}`;
    const text = (place) => configurationText(place, { ingest: ROUTES, broker });
    brokers.push(
      stack.use(await BrokerProcess.start(text, undefined, () => releasedCommand(commit))),
    );
  }
  const [before, now] = await alternating(
    5 * ROUNDS,
    brokers,
    async ({ pid, port }) => (await costOf(pid, 1, () => report(port, count))).micros,
  );
  return median(now) / median(before);
}

const lines = [];
for (const count of SIZES) {
  const idleRatio = await withoutPage(count);
  await using site = await siteOf(count);
  await using browser = Browser.start();
  const [visits] = await alternating(ROUNDS, [site], () => visit(site, browser));
  const [firstScreenMs, waitMs, cores] = ["firstScreenMs", "waitMs", "cores"]
    .map((key) => median(visits.map((each) => each[key])));
  const worst = Math.max(...visits.map(({ waitMs }) => waitMs));
  lines.push([
    ...[count, firstScreenMs, waitMs, worst].map(whole),
    cores.toFixed(2),
    idleRatio.toFixed(2),
  ]);
  const figures = { firstScreenMs, waitMs, idleRatio };
  if (!smoke && Object.entries(BOUNDS).some(([key, most]) => figures[key] > most)) {
    Deno.exitCode = 1;
  }
}
console.log(table(
  [
    "Devices",
    "First screen, ms",
    "Longest wait, ms",
    "Worst",
    "Cores while open",
    "No page, to 0.8.0",
  ],
  lines,
));
