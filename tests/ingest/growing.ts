/** A table that grows while it has history, on either database. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant, type Row } from "./plant.ts";

const DAY = 86_400_000;

export interface Site {
  readonly url?: string;
  sql(plant: IngestPlant, statement: string): unknown[] | Promise<unknown[]>;
}

export const ON_A_FILE: Site = { sql: (plant, statement) => plant.sql(statement) };

export function route(columns: string, rollups: string): string {
  return "routes:\n- {filter: plant/#, table: readings, levels: {device: 3}, " +
    `columns: {${columns}}, retention_period: none, rollups: [${rollups}]}`;
}

/** Returns the lines that the reload has logged. */
export async function reloaded({ broker }: IngestPlant): Promise<string> {
  return await broker.tryReload();
}

export function settled(site: Site, plant: IngestPlant): Promise<unknown> {
  const behind = "SELECT 1 FROM saguin_rollups WHERE definition LIKE '%unfilled%' OR " +
    "up_to < (SELECT max(_id) FROM readings)";
  return until("the rollups", async () => (await site.sql(plant, behind)).length === 0, 60_000, 50);
}

function hourly(values: string, keys = ""): string {
  return `{table: hourly, by: [device], values: [${values}], ${keys}}`;
}

export function insert(ms: number, doc: string): string {
  return `INSERT INTO readings (_topic, _received_at, doc) VALUES ('plant/a/d1', ${ms}, '${doc}')`;
}

async function sums(plant: IngestPlant, values: string): Promise<Row[string][][]> {
  const { rows } = await plant.ask(`series?every=1d&figures=sum&values=${values}`);
  return rows.map((row) => values.split(",").map((value) => row[`${value}_sum`]));
}

export async function assertGrows(site: Site): Promise<void> {
  const { url } = site;
  await using plant = await IngestPlant.start({
    url,
    ingest: "routes: [{filter: plant/#, table: readings}]",
  });
  const change = async (columns: string, rollups: string) => {
    plant.configure({ url, ingest: route(columns, rollups) });
    assert.doesNotMatch(await reloaded(plant), /level=ERROR|waits for a restart/);
  };
  await site.sql(plant, insert(Date.now() - 100 * DAY, '{"t": 1, "p": 10}'));
  await site.sql(plant, insert(Date.now() - 50 * DAY, '{"t": 2, "p": 20}'));
  await change("t: REAL", hourly("t"));
  await settled(site, plant);
  await site.sql(plant, "DELETE FROM readings WHERE _id = 1");

  // A column that no rollup has does not hide the old figures of the others.
  await change("t: REAL, p: REAL", hourly("t"));
  assert.deepEqual(await sums(plant, "t,p"), [[1, null], [2, 20]]);
  await change("t: REAL, p: REAL", hourly("p, t"));
  assert.deepEqual(await sums(plant, "t,p"), [[1, null], [2, 20]]);
  await settled(site, plant);
  await site.sql(plant, "DELETE FROM readings WHERE _id = 2");
  assert.deepEqual(await sums(plant, "t,p"), [[1, null], [2, 20]]);

  await plant.publish([["plant/a/d1", { t: 3 }]]);
  await settled(site, plant);
  await change("t: REAL, p: REAL", hourly("p"));
  await plant.publish([["plant/a/d1", { t: 4, p: 40 }]]);
  await settled(site, plant);
  assert.equal((await site.sql(plant, "SELECT 1 FROM hourly WHERE t_sum IN (1, 2)")).length, 2);
  await change("t: REAL, p: REAL", hourly("t, p"));
  await settled(site, plant);
  const all = await sums(plant, "t,p");
  assert.deepEqual(all.slice(0, 2), [[1, null], [2, 20]]);
  assert.deepEqual([0, 1].map((i) => all.reduce((sum, row) => sum + Number(row[i]), 0)), [10, 60]);

  // The lines of the refusal start, and the new rollup, which is coarser, hides nothing.
  await plant.broker.stop();
  plant.configure({ url, ingest: route("t: REAL, p: REAL", hourly("t, p", "every: 1d")) });
  const refusal = await plant.broker.startAgain().then(() => "", (error) => error.message);
  const lines = [...new Set(refusal.match(/\{table: .*?\}/g))];
  assert.equal(lines.length, 2, refusal);
  plant.configure({ url, ingest: route("t: REAL, p: REAL", lines.join()) });
  await plant.broker.startAgain();
  await settled(site, plant);
  assert.deepEqual(await sums(plant, "t,p"), all);
  assert.equal((await plant.ask("series?every=1d&from=-5d")).source, "hourly_2");
}

/** The rows are too many for one part of a fill, and their times are out of order. */
export async function assertFillsAcrossKills(site: Site): Promise<void> {
  const { url } = site;
  const configured = (columns: string, values: string) => ({
    url,
    ingest: route(`ts: TIMESTAMP, t: REAL, ${columns}`, hourly(values)),
  });
  await using plant = await IngestPlant.start({
    url,
    ingest: "routes: [{filter: plant/#, table: readings}]",
  });
  const doc = `'{"t":1,"p":2,"ts":' || (1767225600 + i * 600 - i % 50 / 49 * 900000) || '}'`;
  await site.sql(
    plant,
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 24000) " +
      `INSERT INTO readings (_topic, _received_at, doc) SELECT 'plant/a/d1', i, (${doc})` +
      `${url ? "::json" : ""} FROM n`,
  );
  await plant.broker.stop();
  plant.configure(configured("", "t"));
  await plant.broker.startAgain();
  await settled(site, plant);
  plant.configure(configured("p: REAL", "t, p"));
  await reloaded(plant);
  const begun = "SELECT 1 FROM hourly WHERE p_count > 0 LIMIT 1";
  await until("the fill", async () => (await site.sql(plant, begun)).length > 0, 60_000, 5);
  await plant.broker.kill();
  await plant.broker.startAgain();
  await plant.publish([["plant/a/d1", { ts: 1767225600, t: 1, p: 2 }]]);
  const total = (await sums(plant, "p")).reduce((sum, [p]) => sum + Number(p), 0);
  assert.equal(total, 2 * 24_001);
  await settled(site, plant);
  const wrong = "SELECT 1 FROM hourly WHERE p_count <> t_count OR p_sum <> 2 * t_sum OR " +
    "p_first_at <> t_first_at OR p_last_at <> t_last_at";
  assert.deepEqual(await site.sql(plant, wrong), []);
  assert.deepEqual(plant.broker.lines.filter((line) => line.includes("level=ERROR")), []);
}
