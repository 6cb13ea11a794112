/** Sends readings of bad quality to a running broker. Both databases must agree. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant } from "./plant.ts";
import { fields, INT32, sparkplug } from "./sparkplug.ts";

const T = Date.UTC(2026, 6, 1, 10);

export const quality = (code: number) => fields({ 1: "Quality", 2: fields({ 1: INT32, 3: code }) });

const routes = (validIf: string) => ({
  ingest: `routes:
- {filter: kepware/+, table: tags, each: values, levels: {line: 2}, unique: [id, t], ${validIf}
   columns: {t: TIMESTAMP, id: TEXT, v: REAL, q: INTEGER},
   rollups: [{table: hourly, by: [id], values: [v]}]}
- {filter: other/+, table: tags}
- {filter: bare, table: bare, ${validIf}}
- {filter: air, table: air, payload: influx, columns: {fields.temp: REAL}, valid_if: {tags.q: ok}}
- {filter: spBv1.0/#, table: plc, payload: sparkplug, columns: {temp: {type: REAL, from: metrics.Temp}}}`,
  alerts: "rules: {tag: {table: tags, by: id, value: v, above: 80}, " +
    "key: {table: bare, value: v, above: 80}, plc: {table: plc, value: temp, above: 80}, " +
    "last: {table: bare, value: end, above: 0}}",
});

export async function assertQuality(url?: string): Promise<void> {
  await using plant = await IngestPlant.start({ ...routes(""), url });
  const tag = (ms: number, v: unknown, q?: unknown, id = "Oven") => ({ id, v, q, t: T + ms });
  const cells = async (table: string, query: string, ...names: string[]) =>
    (await plant.ask(query, table)).rows.map((row) => names.map((name) => row[name]));
  await plant.publish([["kepware/a", { values: [tag(0, 5, false, "Stored")] }]]);
  plant.configure({ ...routes("valid_if: {q: true},"), url });
  plant.broker.signal("SIGHUP");
  await plant.broker.line(/reloaded;/);

  const temp = (int: number, code: number) =>
    sparkplug(T, { name: "Temp", int, properties: quality(code) });
  const bad = { values: [tag(3, 0, false), tag(4, "BAD", 0)] };
  await plant.publish([
    ["kepware/a", { values: [tag(1, 90, true), tag(2, 96)] }],
    ["kepware/a", bad],
    ["kepware/a", bad],
    ["other/b", tag(5, 7, false, "Untested")],
    ["bare", { v: 96, q: "true" }],
    ["bare", '{"v": 0.10, "q": false}'],
    ["air", "air,q=ok temp=21\nair,q=bad temp=0"],
    ["spBv1.0/g/NBIRTH/n", temp(0, 0)],
    ["spBv1.0/g/NDATA/n", temp(96, 192)],
    ["spBv1.0/g/NDATA/n", temp(0, 0)],
    ["bare", { end: 1 }],
  ]);

  assert.deepEqual(await cells("tags", "series?values=v,q,line,id", "id", "line", "q", "v"), [
    ["Stored", "a", 0, 5],
    ["Oven", "a", 1, 90],
    ["Oven", "a", null, 96],
    ["Oven", "a", 0, null],
    ["Oven", "a", 0, null],
    ["Untested", "b", 0, 7],
  ]);
  assert.deepEqual(await cells("tags", "last?by=id&id=Oven&values=v", "v"), [[96]]);
  assert.deepEqual(await cells("bare", "last?values=v", "v"), [[96]]);
  assert.deepEqual(await cells("plc", "last?values=temp&topic=spBv1.0/g/NDATA/n", "temp"), [[96]]);
  assert.deepEqual(await cells("air", "series?every=1y&figures=min", "fields_temp_min"), [[21]]);
  const hourly = "series?every=1h&by=id&id=Oven&values=v&figures=min";
  await until("the rollup", async () => (await plant.ask(hourly, "tags")).source === "hourly");
  assert.deepEqual(await cells("tags", hourly, "v_min"), [[90]]);

  const [newest] = (await plant.ask("last", "bare")).rows;
  assert.deepEqual(Object.keys(newest).filter((key) => /v/.test(key)), ["v"]);
  assert.match((await plant.request("ingest/bare?q=false")).body, /"_invalid": ?\{"v": ?0\.10/);
  for (const table of ["tags", "air", "plc"]) {
    const { misfits } = JSON.parse((await plant.request(`ingest/${table}/misfits`)).body);
    assert.deepEqual(misfits.filter(({ kind }: { kind: string }) => kind !== "far_time"), []);
  }

  const firing = async () =>
    JSON.parse((await plant.request("alerts")).body).alerts
      .filter(({ state }: { state: string }) => state === "firing")
      .map(({ rule }: { rule: string }) => rule).sort();
  await until("the last message's alert", async () => (await firing()).includes("last"));
  assert.deepEqual(await firing(), ["key", "last", "plc", "tag"]);
}
