/** Changes to tables beside the publishes: new indexes, deletions, other programs. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import type { IngestTable } from "../../src/storage/contract/ingest.ts";
import { IngestRows } from "../../src/storage/sqlite/tables/rows.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { IngestPlant, type Reading, readings } from "./plant.ts";
import { openDatabase } from "../support/database.ts";

Deno.test("an index that is built in pieces is whole, whatever is written or undone between them", () => {
  const random = seeded("index");
  const place = temporaryPlace();
  using stack = new DisposableStack();
  stack.defer(() => Deno.removeSync(place.directory, { recursive: true }));
  const [own, other] = [0, 1].map(() => stack.use(openDatabase(place.database)));
  for (const each of [own, other]) each.exec("PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF");
  const table: IngestTable = {
    name: "t",
    columns: new Map([["a", "TEXT"], ["b", "REAL"]]),
    index: [],
  };
  const indexed = [{ ...table, index: [["a", "b"], "b"] }];
  createIngestTables(own, [table]);
  own.exec(
    "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) INSERT INTO t (_topic, _received_at, doc) " +
      "SELECT 't', i, json_object('a', nullif(i % 7, 0), 'b', i % 11 / 2.0) FROM n",
  );
  createIngestTables(own, indexed);
  const rows = new IngestRows(own, indexed);
  const changes = [
    "DELETE FROM t WHERE _id = ?",
    `UPDATE t SET doc = '{"b":9007199254740993}' WHERE _id = ?`,
    `REPLACE INTO t (_id, _topic, _received_at, doc) VALUES (?, 't', 0, '{"a":"new"}')`,
  ].map((sql) => other.prepare(sql));
  let pieces = 0;
  for (let left = true; left; pieces++) {
    for (const end of ["ROLLBACK", "COMMIT"]) {
      own.exec("BEGIN IMMEDIATE");
      left = rows.run({ op: "buildIndexes" }) !== undefined;
      own.exec(end);
      rows.publish({
        tag: 0,
        topic: "t",
        timestamp: 0n,
        messageId: "",
        payload: Uint8Array.of(49),
      });
      for (let i = 0; i < 30; i++) random.pick(changes).run(random.below(30_000));
    }
    if (pieces === 1) createIngestTables(own, indexed);
  }
  assert.ok(pieces > 4);
  assert.equal(other.prepare("PRAGMA integrity_check").get()!.integrity_check, "ok");
  const names = other.prepare("SELECT name FROM sqlite_schema ORDER BY 1").all().map(({ name }) =>
    name
  );
  assert.deepEqual(names, ["sqlite_sequence", "t", "t__a__b", "t__b", "t__t", "t__tt", "t_doc"]);
});

Deno.test("a build begins again when another table has taken the place of its own", () => {
  using database = new DatabaseSync(":memory:");
  const table: IngestTable = { name: "t", columns: new Map([["a", "REAL"]]), index: [] };
  createIngestTables(database, [table, { ...table, name: "restored" }]);
  for (const [name, value] of [["t", "i"], ["restored", "-i"]]) {
    database.exec(
      "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40000) " +
        `INSERT INTO ${name} (_topic, _received_at, doc) SELECT 't', i, json_object('a', ${value}) FROM n`,
    );
  }
  const rows = new IngestRows(database, [{ ...table, index: ["a"] }]);
  rows.run({ op: "buildIndexes" });
  database.exec("ALTER TABLE t RENAME TO aside; ALTER TABLE restored RENAME TO t");
  while (rows.run({ op: "buildIndexes" }) !== undefined);
  assert.equal(database.prepare("PRAGMA integrity_check(1)").get()!.integrity_check, "ok");
});

Deno.test("N11 the broker serves while it builds an index, goes on after a kill, and SQLite chooses it", async () => {
  await using plant = await IngestPlant.start({ ingest: readings() });
  const { broker } = plant;
  await broker.stop();
  plant.fill(40_000);
  plant.configure({ ingest: readings("index: [device, [device, ts, value], value]") });
  await broker.startAgain();
  await broker.line(/building an index.*index=readings__device__ts__value percent=\d+/);
  await plant.publish([["plant/a/new", { ts: 1_767_225_605, value: 1 }]]);
  assert.equal((await plant.request("ingest/readings?value=1&limit=1")).status, 200);
  await broker.kill();
  await broker.startAgain();
  await until(
    "the indexes",
    () => plant.sql("SELECT 1 FROM sqlite_schema WHERE name = 'readings__value'").length > 0,
    undefined,
    100,
  );
  for (const rest of ["GROUP BY device", "WHERE device = 'd1' AND ts > 5"]) {
    const [{ detail }] = plant.sql(
      `EXPLAIN QUERY PLAN SELECT device, max(ts), value FROM readings ${rest}`,
    );
    assert.match(`${detail}`, /INDEX readings__device__ts__value/);
  }
  assert.equal((await plant.ask("last?by=device")).rows.length, 13);
  assert.deepEqual(plant.sql("PRAGMA integrity_check"), [{ integrity_check: "ok" }]);
});

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`a device's records and values are deleted, and readers keep their place (${provider})`, async () => {
    const place = temporaryPlace();
    using stack = new DisposableStack();
    stack.defer(() => Deno.removeSync(place.directory, { recursive: true }));
    await using plant = await IngestPlant.start({
      provider,
      snapshotDir: place.directory,
      channels: "plant: {type: append}\nstate: {type: latest}",
    });
    const device = (i: number) => i > 300 && i % 100 === 0 ? "kept" : "gone";
    const records = Array.from(
      { length: 2_400 },
      (_, i): Reading => [`plant/${device(i)}`, `${i}`],
    );
    await plant.publish(records);
    await plant.publish(
      ["state/gone", "state/kept", "other/gone"].map((topic) => [topic, "1"]),
      true,
    );
    assert.equal((await plant.request("data", "DELETE")).status, 400);
    const deleted = async () =>
      JSON.parse((await plant.request("data?topic=%2B/gone", "DELETE")).body);
    assert.deepEqual(await deleted(), {
      done: true,
      records: 2_380,
      values: 2,
      rows: 0,
      figures: 0,
    });
    await plant.broker.stop();
    const check = await runToEnd([
      "--check-storage",
      provider === "sqlite" ? plant.broker.database : place.directory,
    ]);
    assert.equal(check.code, 0, check.stdout + check.stderr);
    await plant.broker.startAgain();
    assert.deepEqual(await deleted(), { done: true, records: 0, values: 0, rows: 0, figures: 0 });
    await plant.publish([["plant/gone", "again"]]);
    for (const filter of ["plant/#", "plant/+", "$share/g/plant/#"]) {
      using reader = await WireClient.connected(plant.broker.port);
      await reader.subscribe({ packetId: 1, subscriptions: [{ filter, qos: 0 }] });
      await reader.expectSuback(1, [0]);
      for (
        const [, payload] of [...records.filter(([topic]) => topic === "plant/kept"), ["", "again"]]
      ) {
        assert.equal(new TextDecoder().decode((await reader.expect("publish")).payload), payload);
      }
    }
  });
}

Deno.test("a device's rows go with their part of the figures, for an operator who may act", async () => {
  const rollups = ["site", "device"].map((by) => `{table: by_${by}, by: [${by}], values: [value]}`);
  await using plant = await IngestPlant.start({ ingest: readings(`rollups: [${rollups}]`) });
  plant.fill(6_000);
  await plant.rolledUp();
  for (
    const [path, user, status] of [
      ["ingest/readings?device=d3", "panel", 403],
      ["ingest/readings", "operator", 400],
      ["ingest/readings?devise=d3", "operator", 400],
      ["ingest/readings?device=d1", "operator", 200],
      ["data?topic=plant/a/d2", "operator", 200],
    ] as const
  ) assert.equal((await plant.request(path, "DELETE", user)).status, status, path);
  await plant.broker.line(/a deletion is done.*user=operator.*plant\/a\/d2.* rows=500/);
  assert.deepEqual(
    plant.sql("SELECT count(*) AS n, sum(device IN ('d1', 'd2')) AS gone FROM readings"),
    [{ n: 5_000, gone: 0 }],
  );
  for (const by of ["site", "device"]) {
    assert.deepEqual(
      plant.sql(`SELECT ${by}, _bucket, value_sum FROM by_${by} ORDER BY 1, 2`),
      plant.sql(
        `SELECT ${by}, ts - ts % 3600000 AS _bucket, sum(value) AS value_sum FROM readings GROUP BY 1, 2`,
      ),
    );
  }
});

Deno.test("publishes wait out another program's write lock, and questions are answered meanwhile", async () => {
  await using plant = await IngestPlant.start({ ingest: readings() });
  using client = await WireClient.connected(plant.broker.port, { keepAlive: 0 });
  using other = openDatabase(plant.broker.database);
  other.exec("BEGIN IMMEDIATE");
  await client.publish({ topic: "plant/a/d", payload: '{"ts":1767225605}', qos: 1, packetId: 1 });
  await plant.broker.line(/another program holds the write lock/);
  assert.deepEqual((await plant.ask("last")).rows, []);
  other.exec("COMMIT");
  await client.expectPuback(1);
  assert.equal((await plant.ask("last")).rows.length, 1);
});
