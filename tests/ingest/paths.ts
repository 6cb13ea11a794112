/** A path means the same in a column's `from` and in a query, on any database. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant } from "./plant.ts";

const PATHS = [
  '[""].Total_in',
  ".Power",
  'a[""]',
  "phases[1].w",
  "grid[0][1]",
  '["x.y"].z',
  '["a,b"]',
  'params["switch:0"].apower',
  "$.plain",
];

/** The value at the path with index `i` is `base + i`. */
const payload = (base: number) => ({
  "": { Total_in: base, Power: base + 1 },
  a: { "": base + 2 },
  phases: [{ w: 0 }, { w: base + 3 }],
  grid: [[0, base + 4]],
  "x.y": { z: base + 5 },
  "a,b": base + 6,
  params: { "switch:0": { apower: base + 7 } },
  plain: base + 8,
});

export async function assertPaths(url?: string): Promise<void> {
  const names = PATHS.map((_, i) => `c${i}`);
  const columns = PATHS.map((path, i) => `c${i}: {type: REAL, from: '${path}'}`);
  await using plant = await IngestPlant.start({
    url,
    ingest: `routes:
- {filter: "#", table: bare}
- {filter: m, table: readings, columns: {${columns}}, rollups: [{table: hourly, values: [${names}]}]}`,
  });
  await plant.publish([["m", payload(100)], ["m", payload(200)]]);
  await plant.publish([
    ["odd", { "k[0]": 1, k: [2], $: { v: 3 }, v: 4, values: "1,,3" }],
    ["list", "[5, 6]"],
  ]);
  const lastCell = async (query: string, table: string) => {
    const answer = await plant.ask(query, table);
    assert.equal("notes" in answer, false, JSON.stringify(answer));
    return Object.values(answer.rows.at(-1)!).at(-1);
  };
  const hourly = "series?every=1y&figures=max";
  await until("the rollup", async () => (await plant.ask(hourly)).source === "hourly");
  for (const [i, path] of PATHS.entries()) {
    const key = encodeURIComponent(path);
    for (const table of ["bare", "readings"]) {
      for (const query of ["last?topic=m", "series?topic=m", hourly]) {
        assert.equal(await lastCell(`${query}&values=${key}`, table), 200 + i, `${table} ${path}`);
      }
      assert.equal(await lastCell(`last?${key}.lt=150&values=${key}`, table), 100 + i);
      assert.equal((await plant.ask(`last?topic=m&by=${key}`, table)).rows.length, 2);
      const { body } = await plant.request(`ingest/${table}?${key}=${100 + i}`);
      assert.equal(JSON.parse(body).returned, 1);
    }
  }
  assert.equal(await lastCell("last?topic=list&values=[1]", "bare"), 6);
  // A payload key that looks like a path keeps its meaning.
  assert.equal(await lastCell("last?topic=odd&values=k[0]", "bare"), 1);
  assert.equal(await lastCell("last?topic=odd&values=$.v", "bare"), 3);
  // Among rows, `values` is a key like any other, and its text is no list of keys.
  assert.equal(JSON.parse((await plant.request("ingest/bare?values=1,,3")).body).returned, 1);
}
