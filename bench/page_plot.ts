/**
 * What the page reads of a database to show a table's week, and to keep it up to date. The baseline
 * is one query for the same week from the rows. It counts pages, which carry over to a slow card.
 *
 *     make bench BENCHES=bench/page_plot.ts ARGS="--devices 20"
 */
import { parseArgs } from "node:util";
import { Browser } from "../tests/interop/browser.ts";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { openDatabase } from "../tests/support/database.ts";
import { freePort } from "../tests/support/ports.ts";
import { until } from "../tests/support/wait.ts";
import { readBytes, table, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    devices: { type: "string", default: "20" },
    smoke: { type: "boolean", default: false },
  },
});
const DEVICES = values.smoke ? 1 : Number(values.devices);
const WATCHED_SECONDS = values.smoke ? 1 : 70;
/** Each device reports once a minute for eight days. */
const ROWS = DEVICES * 8 * 1_440;

const url = `http://127.0.0.1:${freePort()}`;
await using broker = await BrokerProcess.start((place) =>
  configurationText(place, {
    ingest: `routes:
- {filter: other/+, table: other, columns: {value: REAL}}
- filter: zigbee/+
  table: sensors
  levels: {device: 2}
  columns: {temperature: REAL, battery: REAL, contact: INTEGER}
  retention_period: 30d
  rollups: [{table: sensors_hourly, every: 1h, by: [device], values: [temperature, battery]}]`,
    broker: `operations: {listen: {tcp: {address: "${new URL(url).host}"}}}`,
  })
);
await broker.stop();
using database = openDatabase(broker.database);
database.exec(`
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
  INSERT INTO sensors(_topic, _received_at, doc)
  SELECT format('zigbee/sensor-%d', i % ${DEVICES}), ${Date.now()} - (${ROWS} - i) * 60000 / ${DEVICES},
    format('{"battery":%d,"linkquality":%d,"temperature":%.2f}', i % 101, i % 251, i % 2999 / 100.0)
  FROM n;
  INSERT INTO other(_topic, _received_at, doc) VALUES ('other/a', ${Date.now()}, '{"value":1}')`);
const pageBytes = Number(database.prepare("PRAGMA page_size").get()!.page_size);
await broker.startAgain();
const counted = database.prepare("SELECT sum(temperature_count) AS n FROM sensors_hourly");
await until("the rollup", () => counted.get()!.n === ROWS, 300_000, 500);

/** The process reads little else, so its reads stand for those of the database. */
async function pagesRead(work: () => Promise<unknown>): Promise<string> {
  const before = readBytes(broker.pid);
  await work();
  return whole((readBytes(broker.pid) - before) / pageBytes);
}

await using browser = Browser.start();

async function show(name: string): Promise<void> {
  await browser.go(`${url}/#tables?table=${name}`);
  await browser.until("main", `${name}[^]*values \\d[^]*Export rows`);
}

/** A start empties the broker's cache. A small table's view then makes it load the code. */
async function restart(): Promise<void> {
  await browser.open({ url });
  await broker.stop();
  await broker.startAgain();
  await show("other");
}

await restart();
const week = "from=-7d&every=15m&by=_topic&values=temperature" +
  Array.from({ length: 8 }, (_, i) => `&_topic.eq=zigbee/sensor-${i}`).join("");
const rows = await pagesRead(async () =>
  await (await fetch(`${url}/v1/operations/ingest/sensors/series?${week}`)).bytes()
);
await restart();
const opened = await pagesRead(() => show("sensors"));
const watched = await pagesRead(() =>
  new Promise((done) => setTimeout(done, 1_000 * WATCHED_SECONDS))
);
console.log(`${whole(ROWS)} rows of ${DEVICES} devices, in pages of ${pageBytes} bytes\n`);
console.log(
  table(
    ["", "Pages read"],
    [
      ["Eight devices' week from the rows", rows],
      ["The table's view, with its plot, last values and rows", opened],
      [`Keeping the view open for ${WATCHED_SECONDS} s`, watched],
    ],
  ),
);
