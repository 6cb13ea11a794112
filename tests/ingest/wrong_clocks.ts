/** Devices and brokers whose clock is wrong. Both databases must give these answers. */
import assert from "node:assert/strict";
import { replaceFile } from "../../src/platform/files.ts";
import { executable } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { IngestPlant, type Reading, readings } from "./plant.ts";

const DAY_MS = 86_400_000;
const LIBRARY = `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;
const HOURLY = "{table: hourly, every: 1h, by: [device], values: [value]}";
const FIGURES = "figures=count,sum,min,max,first,last";

/** Runs SQL on the broker's database, and returns the rows as lists. */
export type Sql = (plant: IngestPlant, statement: string) => Promise<unknown[][]> | unknown[][];

export const onSqlite: Sql = (plant, statement) => plant.sql(statement).map(Object.values);

function rolledUp(plant: IngestPlant, sql: Sql): Promise<unknown> {
  const behind = "SELECT 1 FROM saguin_rollups WHERE up_to < (SELECT max(_id) FROM readings)";
  return until("the rollups", async () => (await sql(plant, behind)).length === 0, 60_000, 100);
}

/** Returns the hourly figures from a rollup, once they are the same as those of the rows. */
async function agreed(plant: IngestPlant, query = ""): Promise<object[]> {
  const hours = `series?every=1h&by=device&values=value&${FIGURES}${query}`;
  const [rollup, raw] = [await plant.ask(hours), await plant.ask(`${hours}&value.gte=-1`)];
  assert.deepEqual([rollup.source !== "readings", raw.source], [true, "readings"]);
  assert.deepEqual(rollup.rows, raw.rows);
  return rollup.rows;
}

export async function assertEarlyTimes(sql: Sql, index: string, url?: string): Promise<void> {
  const ingest = readings(`index: [${index}], rollups: [${HOURLY}]`);
  await using plant = await IngestPlant.start({ ingest, url });
  const began = Date.now();
  await plant.publish([["plant/a/kiln", { ts: began, value: 1 }]]);
  const last = async (query = "") =>
    (await plant.ask(`last?by=device${query}`)).rows.map(({ device, value }) =>
      `${device}=${value}`
    );
  for (let i = 0; i < 3; i++) assert.deepEqual(await last(), ["kiln=1"]);

  const early = [3600, 0, -5, "12.5", 157_766_399, 6e10, "1970-01-01T00:00:09"];
  await plant.publish([
    ...early.map((ts, i): Reading => ["plant/a/pump", { ts, value: i, note: "\0\ud800" }]),
    ["plant/a/fan", { ts: began - DAY_MS, value: 1 }],
    ["plant/a/fan", { ts: 7, value: 2 }],
    ["plant/a/lamp", { ts: 7, value: 1 }],
    ["plant/a/lamp", { ts: began + 3_600_000, value: 2 }],
  ]);
  const answers = async () => {
    const newest = ["fan=2", "kiln=1", "lamp=2", "pump=6"];
    for (const query of ["", "&values=value", "&from=-1h"]) {
      assert.deepEqual(await last(query), newest);
    }
    assert.deepEqual(await last("&to=-1h"), ["fan=1"]);
    const { rows } = await plant.ask("series?device=pump&from=-1h&values=value,ts");
    assert.deepEqual(rows.map(({ ts, value }) => [ts, value]), early.map((_, i) => [null, i]));
    assert.ok(rows.every(({ time }) => Date.parse(`${time}`) >= began));
    const counts = (await agreed(plant, "&device=pump")).map((row) => Object.values(row)[2]);
    assert.equal(counts.reduce((sum, count) => sum + count), early.length);
    await agreed(plant);
  };
  await answers();
  assert.equal(JSON.parse((await plant.request("ingest/readings/last")).body).notes, undefined);
  assert.match((await plant.request("ingest/readings/misfits")).body, /no plausible year/);

  const none = [undefined, null, true, "soon", {}, 20_240_131_120_000, "2026-07-01T12:00:00"];
  await plant.publish(none.map((ts) => ["plant/a/pump", { ts, value: 99 }]));
  await rolledUp(plant, sql);
  await answers();

  // One release left such rows out of its rollups, and the one before counted them in 1970.
  const stored = "SELECT _bucket, device, value_count, value_sum FROM hourly ORDER BY 1, 2";
  const right = await sql(plant, stored);
  await plant.broker.stop();
  await sql(plant, "DELETE FROM hourly WHERE device = 'fan' AND value_sum = 2");
  await sql(plant, "UPDATE hourly SET _bucket = 3600000 WHERE device = 'pump'");
  for (let start = 0; start < 2; start++) {
    await plant.broker.startAgain();
    await agreed(plant);
    assert.deepEqual(await sql(plant, stored), right);
    await answers();
    await plant.broker.kill();
  }
}

export async function assertOneSearch(sql: Sql, url?: string): Promise<void> {
  const ingest = readings(`each: items, rollups: [${HOURLY}]`);
  await using plant = await IngestPlant.start({ ingest, url });
  const items = Array(5_001).fill({ value: 1 });
  await plant.publish([
    ["plant/a/kiln", { ts: Date.now(), items }],
    ["plant/a/kiln", { ts: Date.now(), items }],
    ["plant/a/pump", { ts: 60, items: [{ value: 1 }] }],
  ]);
  await rolledUp(plant, sql);
  for (const restored of [1, 0]) {
    await plant.broker.stop();
    await sql(plant, "DELETE FROM hourly WHERE device = 'pump'");
    await plant.broker.startAgain();
    await plant.publish([["plant/a/kiln", {}]]);
    await rolledUp(plant, sql);
    assert.equal((await sql(plant, "SELECT 1 FROM hourly WHERE device = 'pump'")).length, restored);
  }
}

export async function assertClockSteps(sql: Sql, url?: string): Promise<void> {
  const byReceipt =
    "{table: received, every: 1h, time: _received_at, by: [device], values: [value]}";
  const setClock = (directory: string, seconds: number) =>
    replaceFile(
      `${directory}/clock`,
      new TextEncoder().encode(`${seconds < 0 ? "" : "+"}${seconds}\n`),
    );
  // The broker's clock begins five minutes into an hour, so that one bucket gets all rows.
  const start = 300 - Math.floor(Date.now() / 1000) % 3600 - 3 * 86_400;
  const config = { ingest: readings(`rollups: [${HOURLY}, ${byReceipt}]`), url };
  await using plant = await IngestPlant.start(config, undefined, (directory) => {
    setClock(directory, start);
    return [
      "env",
      `LD_PRELOAD=${LIBRARY}`,
      `FAKETIME_TIMESTAMP_FILE=${directory}/clock`,
      "FAKETIME_CACHE_DURATION=1",
      "FAKETIME_DONT_FAKE_MONOTONIC=1",
      executable(),
    ];
  });
  const { broker } = plant;
  const step = async (
    seconds: number,
    pattern = /the stored times were corrected to the new clock/,
  ) => {
    const from = broker.lines.length;
    setClock(broker.directory, start + seconds);
    await until(
      `${pattern}`,
      () => broker.lines.slice(from).some((line) => pattern.test(line)),
      60_000,
      1,
    );
  };
  const publish = async (device: string, ...values: number[]) => {
    await plant.publish(values.map((value) => [`plant/a/${device}`, { ts: 60, value }]));
    await rolledUp(plant, sql);
  };
  const agree = async () => {
    for (const time of ["ts", "received_at"]) await agreed(plant, `&device.gte=whole&time=${time}`);
  };
  const trimmed = async () =>
    (await plant.ask("series?every=1h&time=received_at&device=trimmed&figures=count,sum")).rows
      .map(({ value_count, value_sum }) => [value_count, value_sum]);

  // The rows of an earlier run stay, and share their buckets with rows that move.
  await publish("whole", 5, 6);
  await publish("trimmed", 1, 2, 3);
  await broker.stop();
  await broker.startAgain();
  await publish("whole", 1, 9);
  await publish("trimmed", 10, 20, 30);
  await sql(plant, "DELETE FROM readings WHERE device = 'trimmed' AND value IN (1, 10)");
  await step(3 * 86_400);
  await agree();
  assert.deepEqual(await trimmed(), [[4, 16], [2, 50]]);
  await step(-7_200);
  await agree();
  assert.deepEqual(await trimmed(), [[2, 50], [4, 16]]);
  await step(-7_190);
  await agree();

  // So many devices take several writes. The kill leaves some of their rows moved and others not.
  await plant.publish(
    Array.from({ length: 6_000 }, (_, i) => [`plant/a/z${i}`, { ts: 60, value: i }]),
  );
  await rolledUp(plant, sql);
  await step(86_400, /the system clock was set/);
  const moved = `SELECT 1 FROM readings WHERE _received_at > ${
    Date.now() + (start + 43_200) * 1000
  } LIMIT 1`;
  await until("a row to move", async () => (await sql(plant, moved)).length > 0, 60_000, 1);
  await broker.kill();
  await broker.startAgain();
  await rolledUp(plant, sql);
  await agree();
}
