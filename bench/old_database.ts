/**
 * What a long table, idle rollups and the check of a backup cost, each beside its floor. Pages are
 * those that the process asks the system for. They and the processor time carry over to a small board.
 *
 *     deno run -A bench/old_database.ts [--days 14] [--only queries,rollups,backup] [--smoke]
 */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { parseArgs } from "node:util";
import { checkDatabase } from "../src/storage/damage/check/check_database.ts";
import { checkFilePages } from "../src/storage/damage/check/file_pages.ts";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { openDatabase } from "../tests/support/database.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { median, readBytes, table, threadMicros, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    days: { type: "string", default: "14" },
    only: { type: "string", default: "queries,rollups,backup" },
    smoke: { type: "boolean", default: false },
  },
});
const [HOUR_MS, DAY_MS, PAGE_BYTES, SHOWN_DEVICES] = [3_600_000, 86_400_000, 512, 8];
const DEVICES = 20;
const APART_MS = values.smoke ? HOUR_MS : 120_000;
const ROWS = Number(values.days) * DAY_MS / APART_MS * DEVICES;
const [ROLLUPS, REST_MS] = values.smoke ? [2, 10] : [200, 4_000];
const ROUNDS = values.smoke ? 1 : 5;
const end = Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
const port = freePort();

interface Cost {
  readonly pages: number;
  readonly ms: number;
}
const lines: string[][] = [];

if (/queries|backup/.test(values.only)) {
  await using broker = await start([route("zigbee", true)], port);
  await fill(broker);
  if (values.only.includes("queries")) await queries(broker);
  await broker.stop();
  if (values.only.includes("backup")) await checks(broker.database);
}
if (values.only.includes("rollups")) await idleRollups();
const heads = ["Pages", "Floor", "Ratio", "Processor, ms", "Floor", "Ratio"];
console.log(table([`${whole(ROWS)} rows in pages of ${PAGE_BYTES} bytes`, ...heads], lines));

function route(name: string, hasRollup: boolean): string {
  const rollup = `{table: ${name}_hourly, every: 1h, by: [device], ` +
    "values: [temperature, humidity], retention_period: 400d}";
  return `- {filter: ${name}/+, table: ${name}, levels: {device: 2}, retention_period: 400d, ` +
    `columns: {temperature: REAL, humidity: REAL, pressure: REAL}${
      hasRollup ? `, rollups: [${rollup}]` : ""
    }}`;
}

function start(routes: readonly string[], port: number): Promise<BrokerProcess> {
  return BrokerProcess.start((place) =>
    configurationText(place, {
      providerKeys: `page_size: ${PAGE_BYTES}`,
      broker: `operations: {listen: {tcp: {address: 127.0.0.1:${port}}}}`,
      ingest: ["routes:", ...routes].join("\n"),
    })
  );
}

async function fill(broker: BrokerProcess): Promise<void> {
  await broker.stop();
  using database = openDatabase(broker.database);
  database.exec(`WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS} - 1)
    INSERT INTO zigbee (_topic, _received_at, doc)
    SELECT 'zigbee/sensor-' || (i % ${DEVICES}), ${end} - (${ROWS} - i) * ${APART_MS / DEVICES},
      format('{"battery":%d,"humidity":%.1f,"linkquality":%d,"temperature":%.2f}',
        i % 101, i % 997 / 10.0, i % 251, i % 2999 / 100.0) FROM n`);
  await broker.startAgain();
  const counted = database.prepare(`SELECT 1 FROM saguin_rollups WHERE up_to = ${ROWS}`);
  await until("the rollup", () => counted.get() !== undefined, HOUR_MS, 200);
}

async function costOf(pid: number, work: () => unknown): Promise<Cost> {
  const micros = () => threadMicros(pid).reduce((sum, each) => sum + each);
  const before = { micros: micros(), bytes: readBytes(pid) };
  await work();
  const pages = (readBytes(pid) - before.bytes) / PAGE_BYTES;
  return { pages, ms: (micros() - before.micros) / 1_000 };
}

function middleOf(costs: readonly Cost[]): Cost {
  return { pages: median(costs.map(({ pages }) => pages)), ms: median(costs.map(({ ms }) => ms)) };
}

function report(name: string, own: Cost, floor: Cost): void {
  const cells = (of: keyof Cost) => [
    whole(own[of]),
    whole(floor[of]),
    floor[of] < 1 ? "" : (own[of] / floor[of]).toFixed(2),
  ];
  lines.push([name, ...cells("pages"), ...cells("ms")]);
}

async function queries(broker: BrokerProcess): Promise<void> {
  const get = async (query: string) => {
    const response = await fetch(`http://127.0.0.1:${port}/v1/operations/ingest/zigbee${query}`);
    assert.equal(response.status, 200, query);
    return await response.json();
  };
  using database = openDatabase(broker.database);
  database.exec("CREATE TABLE bench(n)");
  const ask = async (query: string, source = "zigbee") => {
    const costs: Cost[] = [];
    while (costs.length < ROUNDS) {
      // Another program's commit empties SQLite's caches.
      database.exec("INSERT INTO bench VALUES (1)");
      const cost = await costOf(broker.pid, async () => {
        const answer = await get(query);
        assert.ok(answer.source === source && answer.rows.length > 0, query);
      });
      costs.push(cost);
    }
    return middleOf(costs);
  };
  const byTopic = await ask("/last?by=_topic&values=temperature");
  report(
    "last by device, beside by topic",
    await ask("/last?by=device&values=temperature"),
    byTopic,
  );
  report("last of one device, beside all topics", await ask("/last?device=sensor-7"), byTopic);
  report(
    "last of a value that no row has, beside all topics",
    await ask("/last?by=device&values=temperature,pressure"),
    byTopic,
  );
  // The page asks for a week of the devices that it shows, in at most 800 buckets.
  const shown = Array.from({ length: SHOWN_DEVICES }, (_, i) => `&device=sensor-${i}`).join("");
  const plot = `/series?by=device&values=temperature&figures=count,avg,min,max,last${shown}` +
    `&from=${end - 7 * DAY_MS}&to=${end + DAY_MS}&every=`;
  const fromRows = await ask(`${plot}15m`);
  report(
    "plot from the rollup, beside from rows",
    await ask(`${plot}1h`, "zigbee_hourly"),
    fromRows,
  );
}

async function checks(path: string): Promise<void> {
  const fail = (sentence: string) => assert.fail(sentence);
  const heard = { finding: fail, note: fail, progress() {} };
  const once = await costOf(Deno.pid, () => Deno.readFileSync(path));
  const pragma = (name: string) => () => {
    using database = new DatabaseSync(path, { readOnly: true });
    assert.equal(database.prepare(`PRAGMA ${name}`).get()![name], "ok");
  };
  const subjects = {
    "backup_check: pages": () => assert.ok(checkFilePages(path, heard)),
    "backup_check: full": () => checkDatabase(path, heard),
    "SQLite's quick_check": pragma("quick_check"),
    "SQLite's integrity_check": pragma("integrity_check"),
  };
  for (const [name, check] of Object.entries(subjects)) {
    report(`${name}, beside reading the file`, await costOf(Deno.pid, check), once);
  }
}

async function idleRollups(): Promise<void> {
  const rest = async (hasRollups: boolean) => {
    const routes = Array.from({ length: ROLLUPS }, (_, i) => route(`table${i}`, hasRollups));
    await using broker = await start(routes, freePort());
    const cost = () => costOf(broker.pid, () => sleep(REST_MS));
    // The start's work ends first. The median leaves out the collection of its garbage.
    for (let left = 2 * ROUNDS; left > 0 && (await cost()).pages > 1;) left--;
    const costs: Cost[] = [];
    while (costs.length < 2 * ROUNDS) costs.push(await cost());
    return middleOf(costs);
  };
  const [own, floor] = await Promise.all([rest(true), rest(false)]);
  report(`${REST_MS / 1_000} s of ${ROLLUPS} idle rollups, beside none`, own, floor);
}
