import assert from "node:assert/strict";
import { WaitingRows } from "../../src/broker/publishing/waiting_rows.ts";
import { IngestMaintenance } from "../../src/ingest/maintenance/maintenance.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { ManualTime, RecordingLog, START } from "../broker/rig.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { rowOf, submit } from "../storage/sqlite/support/ingest.ts";
import { openDatabase } from "../support/database.ts";

const rollup = { timeZone: "UTC", time: "_received_at", by: ["_topic"], values: ["value"] };
const tableOf = (name) => ({
  name,
  columns: new Map([["value", "REAL"], ["count", "INTEGER"], ["unit", "TEXT"], ["room", "TEXT"]]),
  sources: new Map([["room", { level: 2 }]]),
  index: [],
  rollups: ["1h", "1d"].map((every) => ({
    ...rollup,
    name: `${name}_${every}`,
    every,
    retentionPeriodMs: 1e10,
  })),
});
const TABLES = Array.from({ length: 20 }, (_, i) => tableOf(`t${i}`));

function rollupsOf(provider) {
  const time = new ManualTime();
  const context = { clock: time, timers: time, log: new RecordingLog() };
  const waiting = new WaitingRows(provider, context);
  const maintenance = new IngestMaintenance(
    { tables: TABLES, routes: [] },
    provider,
    provider.ingest(),
    context,
    waiting,
  );
  return () => Promise.all(TABLES.map((_, table) => maintenance.mayTrim(table)));
}

async function add(provider, tables, payload = '{"value":2}') {
  const rows = [...tables].map((table) =>
    rowOf(provider, payload, { topic: "a/b", at: START, table })
  );
  assert.ifError(await submit(provider, ...rows));
}

const sumIn = (database, table) =>
  database.prepare(`SELECT total(value_sum) AS n FROM ${table}`).get().n;

Deno.test("rollups of different tables share their commits, and start no query thread", async () => {
  await using house = await openProvider({ ingest: TABLES });
  const { provider } = house;
  const update = rollupsOf(provider);
  await update();
  await add(provider, TABLES.keys());
  const { commits } = provider.deps.writes;
  await update();
  assert.equal(provider.deps.writes.commits, commits + TABLES[0].rollups.length);
  assert.equal(provider.measure().workers, 1);
  using database = openDatabase(house.filePath);
  for (const { name } of TABLES.flatMap(({ rollups }) => rollups)) {
    assert.equal(sumIn(database, name), 2);
  }
});

for (const [what, rows, padding] of [["many", 600, 0], ["large", 2, 100_000]]) {
  Deno.test(`a rollup reads ${what} new rows on a query thread`, async () => {
    await using house = await openProvider({ ingest: TABLES });
    await add(house.provider, Array(rows).fill(0), `{"value":2,"a":"${"x".repeat(padding)}"}`);
    await rollupsOf(house.provider)();
    assert.ok(house.provider.measure().workers > 1);
    using database = openDatabase(house.filePath);
    assert.equal(sumIn(database, "t0_1h"), 2 * rows);
  });
}

Deno.test("a rollup that cannot be read or written stops no other, and counts once later", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath);
  const update = rollupsOf(house.provider);
  await add(house.provider, TABLES.keys());
  database.exec(`ALTER TABLE t3 RENAME TO away;
    CREATE TRIGGER refuse BEFORE INSERT ON t7_1h BEGIN SELECT raise(ABORT, 'no'); END`);
  const sums = () => TABLES.map(({ name }) => sumIn(database, `${name}_1h`));
  await update();
  assert.deepEqual(sums(), TABLES.map((_, i) => i === 3 || i === 7 ? 0 : 2));
  assert.equal(sumIn(database, "t7_1d"), 2);
  database.exec("ALTER TABLE away RENAME TO t3; DROP TRIGGER refuse");
  await update();
  assert.deepEqual(sums(), TABLES.map(() => 2));
});

Deno.test("the writer and a query thread give the same cells for wild values", async () => {
  await using house = await openProvider({ ingest: TABLES });
  for (
    const it of [
      "0.1",
      "1e999",
      "9007199254740993",
      '"7"',
      "null",
      "true",
      "[1]",
      `"${"é".repeat(5_000)}"`,
      '"\\ud800"',
    ]
  ) {
    await add(house.provider, [0], `{"value":${it},"count":${it},"unit":${it}}`);
  }
  const scan = {
    ...EVERY_ROW,
    table: "t0",
    time: "_id",
    from: 1,
    columns: ["_topic", ...TABLES[0].columns.keys()],
  };
  const rows = async (background) =>
    (await Array.fromAsync(house.provider.ingest().scan({ ...scan, background }))).flat();
  const short = await rows(true);
  assert.deepEqual([short.length, house.provider.measure().workers], [9, 1]);
  assert.deepEqual(short, await rows(false));
});

Deno.test("adding a table checks no other, but makes a dropped one again", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath);
  // A check of this table would refuse the definition.
  database.exec("UPDATE saguin_rollups SET definition = '{}' WHERE name = 't1_1h'; DROP TABLE t2");
  await house.provider.addTables([tableOf("added")]);
  await add(house.provider, [1, 2, TABLES.length]);
  for (const table of ["t1", "t2", "added"]) {
    assert.equal(database.prepare(`SELECT value FROM ${table}`).get().value, 2);
  }
});
