import assert from "node:assert/strict";
import { check } from "../support/forecast.ts";
import { assertChangesAreForetold } from "./changes.ts";
import { ON_A_FILE, reloaded } from "./growing.ts";
import { IngestPlant } from "./plant.ts";

Deno.test("after a check that passed, the broker starts and loses no figure unsaid", () =>
  assertChangesAreForetold(ON_A_FILE));

Deno.test("a first time column that the stored payloads lack waits for a restart", async () => {
  const table = (columns: string) => ({
    ingest: `routes: [{filter: plant/#, table: readings, columns: {${columns}}}]`,
  });
  await using plant = await IngestPlant.start(table("t: REAL"));
  await plant.publish([["plant/a/d1", { t: 1, at: Date.now() }]]);
  plant.configure(table("t: REAL, at: TIMESTAMP"));
  assert.equal((await check(plant.broker)).stderr, "");

  plant.configure(table("t: REAL, ts: TIMESTAMP"));
  const says = /time column ts, and leave out the rows that lack it \(1 of 1/;
  assert.match((await check(plant.broker)).stderr, says);
  const logged = await reloaded(plant);
  assert.match(logged, says);
  assert.match(logged, /waits for a restart/);
  assert.equal((await plant.ask("series")).rows.length, 1);
});
