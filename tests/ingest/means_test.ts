import assert from "node:assert/strict";
import { MOST_PIECES } from "../../src/ingest/queries/held_pieces.ts";
import { Tally } from "../../src/ingest/queries/tally.ts";
import { HeldRepairs } from "../../src/ingest/rollups/held_repairs.ts";
import { RepairBudget } from "../../src/ingest/rollups/repair_budget.ts";
import { Buckets, Zone } from "../../src/platform/time/buckets.ts";
import { fromMilliseconds } from "../../src/platform/time/clock.ts";
import { backUp } from "../../src/storage/backup/copy.ts";
import { restore } from "../../src/storage/backup/restore.ts";
import { salvage } from "../../src/storage/damage/salvage/salvage.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { rollupState } from "../../src/storage/sqlite/tables/rollup_rows.ts";
import { userObjects } from "../../src/storage/sqlite/tables/user_objects.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { rounds } from "../support/campaign.ts";
import { openDatabase } from "../support/database.ts";
import {
  assertLateRowsAreRepaired,
  assertMeansAreDirectSums,
  HOUR,
  HOURLY,
  MINUTE,
  PLUGS,
  plugsOn,
  T0,
} from "./means.ts";

Deno.test("the mean over time is the direct sum, from rows and from a rollup", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  await assertMeansAreDirectSums(house.provider, rounds(25, 60));
});

Deno.test("a late row's bucket gets its mean again, while it has its rows", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  await assertLateRowsAreRepaired(house.provider, async () => {
    await house.again();
    return house.provider;
  });
});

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

/** Returns a database whose rollup is as release 0.8.0 made it, after a user has run `sql`. */
function releasedWith(sql: string) {
  const database = openDatabase(":memory:");
  createIngestTables(database, [PLUGS]);
  database.exec(`ALTER TABLE hourly DROP COLUMN power_held;
    CREATE TABLE archive AS SELECT * FROM hourly; ${sql}`);
  return database;
}

Deno.test("a rollup waits for its column while a user's view or trigger would fail with it", () => {
  const trigger = (body) => `CREATE TRIGGER mine AFTER INSERT ON hourly BEGIN ${body}; END`;
  const union = "UNION ALL SELECT * FROM archive";
  const copying = (event) =>
    `CREATE TRIGGER mine ${event} BEGIN INSERT INTO hourly VALUES (${Array(11).fill(1)}); END`;
  const source = "CREATE TABLE source(a, b);";
  for (
    const [sql, isHarmless] of [
      [trigger("INSERT INTO archive SELECT * FROM hourly WHERE _id = new._id"), false],
      [`CREATE VIEW mine AS SELECT h.* FROM "Hourly" h ${union}`, false],
      [`CREATE VIEW mine AS SELECT /* all */ * FROM hourly ${union}`, false],
      [
        `CREATE VIEW v AS SELECT * FROM hourly; CREATE VIEW mine AS SELECT * FROM v ${union}`,
        false,
      ],
      [`${source} ${copying("AFTER INSERT ON source")}`, false],
      [`${source} ${copying("BEFORE DELETE ON source")}`, false],
      [`${source} ${copying("AFTER UPDATE ON source")}`, false],
      [
        `${source} ${copying("AFTER UPDATE OF B ON source")};
        CREATE TRIGGER broken AFTER UPDATE OF a ON source BEGIN DELETE FROM gone; END`,
        false,
      ],
      [`CREATE VIEW form AS SELECT 1 AS a; ${copying("INSTEAD OF UPDATE ON form")}`, false],
      [
        `CREATE TABLE own(power_held); CREATE VIEW mine AS SELECT power_held FROM hourly, own`,
        false,
      ],
      // Only the user's program can compile these.
      [`CREATE VIEW mine AS SELECT hourly.* FROM hourly, generate_series(1, 2) ${union}`, false],
      [
        `CREATE VIEW v AS SELECT * FROM hourly; CREATE VIEW mine AS SELECT * FROM v WHERE _topic = "a" ${union}`,
        false,
      ],
      [`CREATE VIEW mine AS SELECT * FROM hourly WHERE _topic REGEXP 'a' ${union}`, false],
      [`CREATE VIEW mine AS SELECT * FROM hourly WHERE _topic = "a" ${union}`, false],
      ["CREATE VIEW mine AS SELECT * FROM archive WHERE _topic REGEXP 'a'", true],
      [trigger("INSERT INTO archive(_id) SELECT _id FROM (SELECT * FROM hourly)"), true],
      ["CREATE VIEW mine AS SELECT * FROM hourly WHERE power_max > 9", true],
      [
        `CREATE VIEW mine AS SELECT _id FROM hourly;
        CREATE TRIGGER form INSTEAD OF DELETE ON mine BEGIN DELETE FROM hourly; END`,
        true,
      ],
      ["CREATE VIEW mine AS SELECT count(*), power_sum * 2 FROM hourly UNION SELECT 1, 2", true],
      [`CREATE VIEW hourly_old AS SELECT * FROM archive ${union}`, true],
      [trigger("INSERT INTO archive(_id) VALUES (new._id * 2)"), true],
    ]
  ) {
    using database = releasedWith(sql);
    const said = [];
    createIngestTables(database, [PLUGS], [PLUGS], (_, fields) => said.push(fields));
    assert.deepEqual(rollupState(database, "hourly").held, isHarmless ? ["power"] : [], sql);
    assert.equal(said.length, isHarmless ? 0 : 1);
    database.exec("INSERT INTO hourly(_bucket) VALUES (0)");
    if (isHarmless) continue;
    assert.match(said[0].error, /(view|trigger) .*mine/);
    database.exec(said[0].sql);
    assert.deepEqual(rollupState(database, "hourly").held, ["power"]);
  }
});

const TWO_ROLLUPS = [{ ...PLUGS, rollups: [HOURLY, { ...HOURLY, name: "daily", every: "1d" }] }];

/** Runs `sql` and starts, and returns how many columns for means each of the two rollups has. */
function heldAfter(database, sql: string) {
  database.exec(sql);
  createIngestTables(database, TWO_ROLLUPS);
  return ["hourly", "daily"].map((name) => rollupState(database, name).held.length);
}

Deno.test("a union of two rollups works after an upgrade, and after one is filled again", () => {
  using database = releasedWith("");
  heldAfter(database, "");
  const released = `ALTER TABLE hourly DROP power_held; ALTER TABLE daily DROP power_held;
    CREATE VIEW mine AS SELECT * FROM hourly UNION ALL SELECT * FROM daily`;
  for (const sql of [released, "DROP TABLE hourly", "DROP TABLE hourly; DROP TABLE daily"]) {
    assert.deepEqual(heldAfter(database, sql), [1, 1], sql);
    database.exec("SELECT * FROM mine");
  }
});

Deno.test("a new rollup gets its column unless fewer of a user's views work with it", () => {
  using database = releasedWith(
    "CREATE VIEW narrow AS SELECT * FROM hourly UNION ALL SELECT * FROM archive",
  );
  assert.deepEqual(heldAfter(database, "DROP TABLE hourly"), [0, 1]);
  database.exec("SELECT * FROM narrow");
  const wide = "CREATE VIEW wide AS SELECT * FROM hourly UNION ALL SELECT * FROM daily";
  assert.deepEqual(heldAfter(database, wide), [0, 1]);
  assert.deepEqual(heldAfter(database, "DROP TABLE hourly"), [1, 1]);
});

Deno.test("the broker's own views and triggers are not tried", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  using database = openDatabase(house.filePath);
  assert.ok(database.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'trigger'").get());
  assert.deepEqual(userObjects(database), []);
});

Deno.test("a user's column with the name of a mean stays the user's", () => {
  for (const type of ["TEXT", "REAL DEFAULT 1", "REAL"]) {
    using database = releasedWith(`ALTER TABLE hourly ADD COLUMN power_held ${type}`);
    createIngestTables(database, [PLUGS]);
    assert.deepEqual(rollupState(database, "hourly").held, []);
  }
});

Deno.test("the means stay the broker's in a rollup that grows, is restored or is salvaged", async () => {
  const folder = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
  await using house = await openProvider({ ingest: [PLUGS] });
  const progress = { copied() {}, checking() {} };
  await backUp(house.filePath, `${folder}/backup.db`, progress);
  await restore(`${folder}/backup.db`, `${folder}/restored.db`, progress);
  await salvage(`${folder}/restored.db`, `${folder}/salvaged.db`, progress);
  using database = openDatabase(`${folder}/salvaged.db`);
  const values = ["power", "volts"];
  const columns = new Map(values.map((name) => [name, "REAL"]));
  createIngestTables(database, [{ ...PLUGS, columns, rollups: [{ ...HOURLY, values }] }]);
  assert.deepEqual(rollupState(database, "hourly").held, values);
});

Deno.test("a bucket that keeps getting late rows is repaired seldom, and ends right", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  const plugs = plugsOn(house.provider);
  const isExact = async () => !(await plugs.ask("hourly", "a", { figures: ["held"] })).isEstimate;
  await plugs.add("a", [T0, T0 + HOUR].flatMap((at) => [[at, 0], [at + 50 * MINUTE, 0]]));
  await plugs.rollUp();
  const repaired = [];
  for (let second = 10; second <= 120; second += 10) {
    await plugs.add("a", [[T0 + HOUR + 1000 * second, 100]]);
    await plugs.rollUp(10_000);
    if (await isExact()) repaired.push(second);
  }
  assert.deepEqual(repaired, [10, 20, 80]);
  await plugs.rollUp(6 * MINUTE);
  assert.ok(await isExact());

  // A backlog in an older bucket does not wait for the long rest.
  await plugs.add("a", [[T0 + MINUTE, 100]]);
  await plugs.rollUp(10_000);
  assert.ok(await isExact());
});

Deno.test("the repairs of all rollups share a budget, and each follows its bucket's end", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  /** Returns when each rollup was repaired, in five hours of late rows. */
  const repairTimes = async (rollups: number, takesMs: number) => {
    let now = T0;
    const clock = { monotonic: () => now, wall: () => fromMilliseconds(now) };
    const [budget, hours] = [new RepairBudget(), new Buckets("1h", new Zone("UTC"))];
    const all = Array.from({ length: rollups }, (_, i) => [new HeldRepairs(`r${i}`, hours), []]);
    for (; now < T0 + 5 * HOUR; now += 10_000) {
      for (const [repairs, times] of all) {
        repairs.add([hours.start(now), hours.start(now)]);
        if (!repairs.isDue(now, budget)) continue;
        await repairs.run(
          house.provider,
          clock,
          budget,
          () => Promise.resolve(times.push(now += takesMs)),
        );
      }
    }
    return all.map(([, times]) => times);
  };
  const [alone] = await repairTimes(1, 0);
  assert.deepEqual(alone.slice(5), [1, 2, 3, 4].map((hour) => T0 + hour * HOUR + MINUTE));
  const counts = (await repairTimes(20, 100)).map(({ length }) => length);
  // Five hours give nine seconds, and each rollup gets its turns.
  assert.ok(counts.reduce((a, b) => a + b) <= 95 && Math.min(...counts) >= 4, `${counts}`);
});
