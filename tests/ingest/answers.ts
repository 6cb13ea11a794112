/** Queries by keys, both spellings of a column, and notes. Both databases must give these answers. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant } from "./plant.ts";

const ROUTES = `routes:
- {filter: cellar/#, table: cellar}
- filter: tele/+
  table: plugs
  columns: {ts: TIMESTAMP, ENERGY.Power: REAL}
  index: [ENERGY_Power]
  rollups: [{table: plugs_hourly, values: [ENERGY_Power]}]
- filter: short/+
  table: short
  columns: {ts: TIMESTAMP, v: REAL}
  retention_period: 1s
  rollups: [{table: short_hourly, values: [v]}]`;

export async function assertAnswers(url?: string): Promise<void> {
  await using plant = await IngestPlant.start({ ingest: ROUTES, url });
  const get = async (path: string) => {
    const { status, body } = await plant.request(`ingest/${path}`);
    assert.equal(status, 200, `${path}: ${body}`);
    return JSON.parse(body);
  };
  const cells = async (path: string) =>
    (await get(path)).rows.map((row: object) => Object.values(row).slice(1));
  const ids = async (path: string) => (await get(path)).rows.map(({ id }: { id: number }) => id);
  const now = Date.now();
  await plant.publish([
    ["short/a", { ts: 1_767_225_600, v: 1 }],
    ["cellar/a", { value: 11.25, pos: { lat: 5 }, time: "noon" }],
    ["cellar/b", '{"value": 31.25, "sim": 89000000001234567891}'],
    ["cellar/b", { value: "off" }],
    ["cellar/a", { value: 64.25 }],
    ["tele/a", { ts: now - 1000, ENERGY: { Power: 1 } }],
    ["tele/a", { ts: "2099-01-01T00:00:00Z", ENERGY: { Power: 2 } }],
    ["tele/a", { ts: now, ENERGY: { Power: 3 } }],
    ["tele/b", { ts: "2099-01-01T00:00:00Z", ENERGY: { Power: 4 } }],
  ]);

  assert.deepEqual(await ids("cellar?value.gte=25"), [4, 2]);
  assert.deepEqual(await ids("cellar?value=off"), [3]);
  assert.deepEqual(await ids("cellar?pos.lat.lt=6&pos_lat=5&doc.time=noon"), [1]);
  assert.deepEqual(await ids("cellar?sim=89000000001234567892"), []);
  const { next } = await get("cellar?value.gt=0&limit=2");
  assert.deepEqual(await ids(`cellar?value.gt=0&before=${next}`), [1]);
  assert.match((await get("cellar?valeu=1")).notes[0], /No recent payload has the key valeu/);
  assert.deepEqual(Object.keys((await get("cellar/last")).rows[0]).sort(), [
    "_topic",
    "doc_time",
    "pos_lat",
    "sim",
    "time",
    "value",
  ]);
  assert.deepEqual(await cells("cellar/last?values=value,sim"), [
    ["cellar/a", 64.25, null],
    ["cellar/b", "off", "89000000001234567891"],
  ]);
  assert.deepEqual(await cells("cellar/series?every=9999y&values=value&figures=count,max"), [
    [3, 64.25],
  ]);
  assert.equal((await plant.request("ingest/cellar?value=off", "DELETE")).status, 400);

  for (const name of ["ENERGY.Power", "ENERGY_Power"]) {
    assert.deepEqual(await ids(`plugs?${name}.gte=3`), [4, 3]);
    assert.deepEqual(await cells(`plugs/last?values=${name}`), [["tele/a", 3], ["tele/b", 4]]);
  }
  assert.deepEqual(await cells("plugs/last?to=2100-01-01"), [["tele/a", 2], ["tele/b", 4]]);

  assert.equal((await get("plugs/series")).notes, undefined);
  assert.match((await get("plugs/series?to=1782900000")).notes[0], /means milliseconds/);
  await plant.publish([["tele/c", { ts: "2026-07-01T12:00:00" }]]);
  assert.match((await get("plugs/series")).notes[0], /rows without a time in the column ts/);
  const { topic, example, setting } = (await get("plugs/misfits")).misfits
    .find(({ lost }: { lost: boolean }) => lost);
  assert.deepEqual([topic, example, setting], ["tele/c", "2026-07-01T12:00:00", "time_zone: UTC"]);
  await plant.request("data?topic=tele/c", "DELETE");
  assert.doesNotMatch(JSON.stringify(await get("plugs/misfits")), /tele\/c|12:00:00"/);

  // The last row to arrive is older than an earlier row of its series.
  const reading = (topic: string, ts: number, Power?: number) =>
    [topic, { ts, ENERGY: { Power } }] as [string, object];
  const future = Date.UTC(2099, 0);
  await plant.publish([
    ...["tele/d", "tele/e", "tele/f"].map((topic) => reading(topic, now, 5)),
    reading("tele/d", future, 6),
    reading("tele/e", now - 5000, 7),
    reading("tele/e", future, 8),
    reading("tele/f", future, 9),
    reading("tele/d", now - 5000, 10),
    reading("tele/f", now - 5000),
  ]);
  const powers = async (query: string) =>
    (await cells(`plugs/last?${query}`)).slice(-3).map(([, power]: number[]) => power);
  assert.deepEqual(await powers(""), [5, 8, 5]);
  assert.deepEqual(await powers("values=ENERGY_Power"), [5, 8, 9]);
  assert.deepEqual(await powers(`from=${now - 1000}`), [6, 8, 9]);

  await until("retention", async () => (await ids("short")).length === 0, undefined, 100);
  const [utc, india] = await Promise.all(
    ["UTC", "Asia/Kolkata"].map((zone) => get(`short/series?every=1h&time_zone=${zone}`)),
  );
  assert.deepEqual([utc.rows.length, utc.notes], [1, undefined]);
  assert.match(india.notes[0], /may lack older data/);
}
