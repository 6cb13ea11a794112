/** Hourly means of a week of 200 climate sensors, from saguin and from InfluxDB in turn. */
import assert from "node:assert/strict";
import { PostgresServer } from "../../tests/interop/postgresql/support/server.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../../tests/support/broker_process.ts";
import { openDatabase } from "../../tests/support/database.ts";
import { freePort } from "../../tests/support/ports.ts";
import { Random } from "../../tests/support/random.ts";
import { until } from "../../tests/support/wait.ts";
import { InfluxDb } from "./influxdb.ts";
import { median, processorSeconds, table, whole } from "./measure.ts";
import { DEVICES, type Reading } from "./readings.ts";

const MONDAY = Date.UTC(2026, 0, 5);
const APART_MS = 300_000;
const WEEK_MS = 7 * 86_400_000;
const KEYS = ["battery", "humidity", "linkquality", "pressure", "temperature", "voltage"];

const COLUMNS = `levels: {device: 2}, columns: {${KEYS.map((key) => `${key}: REAL`).join(", ")}}`;
/** As the page suggests it for these topics, without the retention. */
const ROLLUP = `rollups: [{table: hourly, every: 1h, by: [device], values: [${KEYS}]}]`;

const topicOf = (device: number) => `zigbee2mqtt/Room ${device} climate`;

function climate(each: number): Reading[] {
  const random = new Random(1);
  return Array.from({ length: each * DEVICES }, (_, n) => {
    const [i, device] = [Math.floor(n / DEVICES), n % DEVICES];
    const day = Math.sin(i / 45.8 + device);
    const payload = JSON.stringify({
      battery: 100 - Math.floor(i / 500),
      humidity: Number((50 + 8 * day + random.fraction()).toFixed(2)),
      linkquality: random.between(60, 139),
      pressure: Number((1008 + 3 * day).toFixed(1)),
      temperature: Number((20 + 3 * day + random.fraction() / 5).toFixed(2)),
      voltage: 3005,
    });
    const at = MONDAY + n * APART_MS / DEVICES + random.below(1_000);
    return { topic: topicOf(device), at, payload };
  });
}

function* batchesOf(all: readonly Reading[]): Generator<Reading[]> {
  for (let at = 0; at < all.length; at += 5_000) yield all.slice(at, at + 5_000);
}

function lineOf({ topic, at, payload }: Reading): string {
  const fields = payload.replace(/[{}"]/g, "").replaceAll(":", "=");
  return `readings,topic=${topic.replaceAll(" ", "\\ ")} ${fields} ${at}`;
}

/** Writes to the file of a stopped broker. */
function written(path: string, write: (database: ReturnType<typeof openDatabase>) => void): void {
  using database = openDatabase(path);
  database.exec("PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA cache_size=-200000");
  database.exec("BEGIN");
  write(database);
  database.exec("COMMIT");
}

/** Copies the rollup's week to the weeks before it, an hour of all devices after another. */
function addWeeks(path: string, weeks: number): void {
  written(path, (database) => {
    const columns = database.prepare("SELECT name FROM pragma_table_info('hourly')").all()
      .map(({ name }) => name).slice(2);
    database.exec("CREATE TEMP TABLE week AS SELECT * FROM hourly ORDER BY _bucket, device");
    const copy = database.prepare(
      `INSERT INTO hourly (_bucket, ${columns}) SELECT _bucket - ?, ${columns} FROM week`,
    );
    for (let week = weeks; week > 0; week--) copy.run(week * WEEK_MS);
  });
}

/** Returns the answer, the milliseconds until its last byte, and the processor's. */
async function timed(pid: number, url: string) {
  const [began, before] = [performance.now(), processorSeconds(pid)];
  const response = await fetch(url);
  const bytes = await response.bytes();
  const [ms, processorMs] = [performance.now() - began, (processorSeconds(pid) - before) * 1000];
  const text = new TextDecoder().decode(bytes);
  assert.ok(response.ok, text);
  return { answer: JSON.parse(text), ms, processorMs };
}

function cellOf(runs: readonly { ms: number; processorMs: number }[]): string {
  const spent = runs.reduce((sum, { processorMs }) => sum + processorMs, 0) / runs.length;
  return `${median(runs.map(({ ms }) => ms)).toFixed(1)} (${whole(spent)})`;
}

export async function plots(smoke: boolean): Promise<string> {
  const each = smoke ? 12 : WEEK_MS / APART_MS;
  const earlierWeeks = smoke ? 1 : 51;
  const all = climate(each);
  const tables = [["no columns", ""], ["declared columns", COLUMNS]];
  const port = freePort();
  const configuration = (keys: string, options: BrokerOptions) => (place: Place) =>
    configurationText(place, {
      ...options,
      broker: `operations: {listen: {tcp: {address: 127.0.0.1:${port}}}}`,
      ingest: `routes: [{filter: zigbee2mqtt/+, table: readings, ${keys}}]`,
    });

  await using influx = await InfluxDb.start();
  for (const some of batchesOf(all)) await influx.write(some.map(lineOf));
  if (!smoke) await influx.settled();

  const rows: string[][] = [];
  const [from, to] = [MONDAY, MONDAY + each * APART_MS];
  let device = 0;
  /** @param by what to plot all devices by, or undefined for another device at each request */
  async function plot(name: string, broker: BrokerProcess, by?: string, weeks = 1) {
    const [ours, theirs] = [[], []] as Awaited<ReturnType<typeof timed>>[][];
    const expected = (by === undefined ? each : all.length) * weeks;
    // The first round warms both up.
    for (let round = smoke ? 0 : -1; round < (smoke ? 1 : by === undefined ? 41 : 3); round++) {
      const topic = topicOf(device = (device + 37) % DEVICES);
      const own = await timed(
        broker.pid,
        `http://127.0.0.1:${port}/v1/operations/ingest/readings/series?values=temperature` +
          `&figures=avg,count&every=1h&from=${from - (weeks - 1) * WEEK_MS}&to=${to}&` +
          (by === undefined ? `topic=${encodeURIComponent(topic)}` : `by=${by}`),
      );
      const { rows, source } = own.answer;
      assert.equal(source, name.includes("rollup") ? "hourly" : "readings");
      assert.equal(sum(rows, (row) => row.temperature_count), expected);
      if (round >= 0) ours.push({ ...own, answer: undefined });
      if (weeks > 1) continue;
      const peer = await timed(
        influx.pid,
        influx.urlOf(
          "SELECT mean(temperature), count(temperature) FROM readings " +
            `WHERE time >= ${from}ms AND time < ${to}ms ` +
            (by === undefined ? `AND topic = '${topic}' ` : "") + "GROUP BY time(1h), topic",
        ),
      );
      const { series } = peer.answer.results[0];
      assert.equal(sum(series, ({ values }) => sum(values, (row) => row[2])), expected);
      if (round >= 0) theirs.push({ ...peer, answer: undefined });
    }
    const middle = (runs: typeof ours) => median(runs.map(({ ms }) => ms));
    const beside = weeks > 1
      ? ["", ""]
      : [cellOf(theirs), (middle(ours) / middle(theirs)).toFixed(2)];
    rows.push([name, cellOf(ours), ...beside]);
  }
  async function both(name: string, broker: BrokerProcess, by = "topic") {
    await plot(`${name}: all devices`, broker, by);
    await plot(`${name}: one device`, broker);
  }

  // A broker without a configuration file has pages of this size.
  const sqlite = { providerKeys: "page_size: 512" };
  await using broker = await BrokerProcess.start(configuration("", sqlite));
  await broker.stop();
  written(broker.database, (database) => {
    const insert = database.prepare(
      "INSERT INTO readings (_topic, _received_at, doc) VALUES (?, ?, ?)",
    );
    for (const { topic, at, payload } of all) insert.run(topic, at, payload);
  });
  const disk = [["SQLite", Deno.statSync(broker.database).size], ["InfluxDB", influx.diskBytes]];
  for (const [name, keys] of smoke ? [] : tables) {
    broker.configure(configuration(keys, sqlite));
    await broker.startAgain();
    await both(name, broker);
    await broker.stop();
  }

  broker.configure(configuration(`${COLUMNS}, ${ROLLUP}`, sqlite));
  await broker.startAgain();
  const isRolledUp = () => {
    using database = openDatabase(broker.database, { readOnly: true });
    return database.prepare("SELECT 1 FROM saguin_rollups WHERE up_to = ?").get(all.length);
  };
  await until("the rollup", isRolledUp, 600_000, 100);
  await both("rollup", broker, "device");
  await broker.stop();
  addWeeks(broker.database, earlierWeeks);
  await broker.startAgain();
  await plot("rollup: one device's year", broker, undefined, earlierWeeks + 1);
  await broker.stop();

  await using server = await PostgresServer.start();
  for (const [name, keys] of tables.slice(0, smoke ? 1 : undefined)) {
    const schema = server.schema();
    const options = { url: server.url, providerKeys: `schema: ${schema}` };
    await using broker = await BrokerProcess.start(configuration(keys, options));
    const cells = KEYS.map((key) => `(doc::json ->> '${key}')::float8`);
    for (const some of batchesOf(all)) {
      await server.sql(
        schema,
        `INSERT INTO readings (_topic, _received_at, doc ${keys && `, device, ${KEYS}`})
        SELECT topic, at, doc::json ${keys && `, split_part(topic, '/', 2), ${cells}`}
        FROM unnest($1::text[], $2::bigint[], $3::text[]) AS given (topic, at, doc)`,
        ...(["topic", "at", "payload"] as const).map((key) => some.map((each) => each[key])),
      );
    }
    await server.sql(schema, "VACUUM ANALYZE readings");
    const [[bytes]] = await server.sql(schema, "SELECT pg_total_relation_size('readings')");
    disk.push([`PostgreSQL, ${name}`, bytes]);
    await both(`PostgreSQL, ${name}`, broker);
  }

  return [
    `Hourly means of one value, ${whole(all.length)} readings of ${DEVICES} devices. ` +
    "PostgreSQL's own processor time is not counted.",
    table(["median ms (ms of processor)", "saguin", "InfluxDB", "ratio"], rows),
    table(
      ["disk", "bytes a reading"],
      disk.map(([name, bytes]) => [`${name}`, whole(Number(bytes) / all.length)]),
    ),
  ].join("\n\n");
}

// deno-lint-ignore no-explicit-any
function sum(items: readonly any[], numberOf: (item: any) => number): number {
  return items.reduce((total, item) => total + numberOf(item), 0);
}
