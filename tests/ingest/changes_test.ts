import assert from "node:assert/strict";
import { hasHistory, releasedCommand } from "../support/releases.ts";
import { check } from "../support/forecast.ts";
import { assertChangesAreForetold } from "./changes.ts";
import { ON_A_FILE, reloaded, route } from "./growing.ts";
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

Deno.test("N34 a database whose rollups were not changed opens in release 3d60cf96", {
  ignore: !hasHistory(),
}, async () => {
  const rollup = "{table: hourly, by: [device], values: [t]}";
  await using plant = await IngestPlant.start({ ingest: route("t: REAL", rollup) });
  await plant.publish([["plant/a/d1", { t: 1 }]]);
  plant.configure({ ingest: route("t: REAL, p: REAL", rollup) });
  assert.doesNotMatch(await reloaded(plant), /waits for a restart/);
  await plant.rolledUp();
  plant.sql("DELETE FROM readings");
  await plant.broker.stop();

  plant.broker.command = releasedCommand("3d60cf96");
  await plant.broker.startAgain();
  await plant.publish([["plant/a/d1", { t: 2, p: 3 }]]);
  const { rows } = await plant.ask("series?every=1d&figures=sum&values=t");
  assert.equal(rows.reduce((sum, row) => sum + Number(row.t_sum), 0), 3);
  assert.deepEqual(plant.sql("SELECT p FROM readings"), [{ p: 3 }]);
});
