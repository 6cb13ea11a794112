import assert from "node:assert/strict";
import {
  assertFillsAcrossKills,
  assertGrows,
  reloaded,
  route,
  settled,
  type Site,
} from "../../ingest/growing.ts";
import { IngestPlant } from "../../ingest/plant.ts";
import { PostgresServer } from "./support/server.ts";

Deno.test("tables and rollups grow as they do in a file", async (t) => {
  await using server = await PostgresServer.start();
  const site: Site = { url: server.url, sql: (_, statement) => server.sql("saguin", statement) };
  const step = async (name: string, run: (site: Site) => Promise<void>) => {
    await t.step(name, () => run(site));
    await server.sql("public", "DROP SCHEMA saguin CASCADE");
  };
  await step("by reloads", assertGrows);
  await step("across a kill", assertFillsAcrossKills);
  await step("beyond the width of a row", async ({ url }) => {
    const wide = (count: number, used = count) => {
      const names = Array.from({ length: count }, (_, i) => `v${i}`);
      const rollup = `{table: hourly, values: [${names.slice(0, used).reverse()}]}`;
      return { url, ingest: route(names.map((name) => `${name}: REAL`).join(), rollup) };
    };
    await using plant = await IngestPlant.start(wide(2));
    for (const next of [wide(115), wide(120), wide(120, 1), wide(120)]) {
      await plant.publish([["plant/a/d1", { v0: 0.1, v1: 1, v119: 2 }]]);
      plant.configure(next);
      assert.doesNotMatch(await reloaded(plant), /level=ERROR|waits for a restart/);
      await settled(site, plant);
    }
    const sums = "SELECT min(v0_min), sum(v1_sum), sum(v119_sum) FROM hourly";
    assert.deepEqual(await site.sql(plant, sums), [[0.1, 4, 8]]);
  });
});
