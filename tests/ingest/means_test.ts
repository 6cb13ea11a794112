import assert from "node:assert/strict";
import { MOST_PIECES } from "../../src/ingest/queries/held_pieces.ts";
import { Tally } from "../../src/ingest/queries/tally.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { rollupState } from "../../src/storage/sqlite/tables/rollup_rows.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import {
  assertLateRowsAreRepaired,
  assertMeansAreDirectSums,
  HOURLY,
  PLUGS,
  releasedRollup,
} from "./means.ts";

Deno.test("the mean over time is the direct sum, from rows and from a rollup", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  await assertMeansAreDirectSums(house.provider, 60);
});

Deno.test("a late row's bucket gets its mean again, while it has its rows", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  await assertLateRowsAreRepaired(house.provider, async () => {
    await house.again();
    return house.provider;
  });
});

Deno.test(releasedRollup({}, (plant, sql) => plant.sql(sql).map(Object.values)));

Deno.test("more readings than are kept give the exact mean, or one that is marked", () => {
  const tally = new Tally();
  const [last, mean] = [MOST_PIECES + 10, () => [...tally.rows()][0].figures[0]];
  for (let at = 0; at <= last; at++) tally.addRow([], 0, at, 2 * at, [at % 2 ? 1e308 : -1e308]);
  assert.ok(Math.abs(mean().held) < 1e299 && !mean().isEstimate);
  tally.addRow([], 0, last + 1, 5, [0]);
  assert.ok(mean().isEstimate);
});

Deno.test("a column to group by keeps its name, and its value has no column for the mean", () => {
  using database = openDatabase(":memory:");
  const columns = new Map([["power", "REAL"], ["door", "REAL"], ["door_held", "TEXT"]]);
  const rollups = [{ ...HOURLY, by: ["door_held"], values: ["door", "power"] }];
  for (let start = 0; start < 2; start++) {
    createIngestTables(database, [{ ...PLUGS, columns, rollups }]);
  }
  assert.deepEqual(rollupState(database, "hourly").held, ["power"]);
});

Deno.test("on a full disk a rollup opens without the column, and gets it later", () => {
  using database = openDatabase(":memory:");
  const values = Array.from({ length: 90 }, (_, i) => `${"v".repeat(50)}${i}`);
  const columns = new Map(values.map((name) => [name, "REAL"]));
  const tables = [{ ...PLUGS, columns, rollups: [{ ...HOURLY, values }] }];
  createIngestTables(database, tables);
  for (const name of values) database.exec(`ALTER TABLE hourly DROP COLUMN ${name}_held`);
  database.exec("VACUUM; PRAGMA max_page_count = 1");
  createIngestTables(database, tables);
  assert.deepEqual(rollupState(database, "hourly").held, []);
  database.exec("PRAGMA max_page_count = 100000");
  createIngestTables(database, tables);
  assert.deepEqual(rollupState(database, "hourly").held, values);
});
