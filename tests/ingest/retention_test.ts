import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant, readings } from "./plant.ts";

Deno.test("N19 retention keeps the rows that a failing rollup has not counted, and other rollups go on", async () => {
  const rollups = ["first", "second"].map((name) => `{table: ${name}_hours, values: [value]}`);
  await using plant = await IngestPlant.start({
    ingest: readings(`retention_period: 1s, rollups: [${rollups}]`) +
      "\n- {filter: plant/#, table: witness, retention_period: 2s}",
  });
  const count = (table: string) => plant.sql(`SELECT 1 FROM ${table}`).length;
  const swept = (table: string) =>
    until(`a sweep of ${table}`, () => count(table) === 0, undefined, 100);
  plant.sql(
    "CREATE TRIGGER broken BEFORE INSERT ON first_hours BEGIN SELECT raise(ABORT, 'no'); END",
  );
  await plant.publish([["plant/a/d", { ts: 1_767_225_605, value: 1 }]]);
  await swept("witness");
  assert.deepEqual(["readings", "second_hours"].map(count), [1, 1]);
  plant.sql("DROP TRIGGER broken");
  await swept("readings");
  assert.deepEqual(plant.sql("SELECT value_count FROM first_hours"), [{ value_count: 1 }]);
});
