/** The plans by which SQLite reads the rows of a plot. */
import assert from "node:assert/strict";
import { timeIndex, topicIndex } from "../../src/config/ingest/names.ts";
import { KeyReader, queriedColumn } from "../../src/ingest/queries/document_keys.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { SqliteIngest } from "../../src/storage/sqlite/loop/ingest_store.ts";
import { readDocuments, readScan } from "../../src/storage/sqlite/tables/scan.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { openDatabase } from "../support/database.ts";
import { assertPlotsEqualRows, TABLES } from "./plans.ts";
import { oneStep } from "./work_in_pieces.ts";

function nameOf({ index = "table", levels }): string {
  return levels === undefined ? index : `${index} by level`;
}

Deno.test("each plan gives the figures of the rows, while rows come and go", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath, { readOnly: true });
  const plans = new Set();
  const read = async ({ op, scan, cursor, columns, table, ids }) => {
    if (op === "documents") return readDocuments(database, table, ids);
    const piece = oneStep(() => readScan(database, scan, structuredClone(cursor), columns));
    if (scan.time !== "_id" && !scan.early) plans.add(`${scan.table} ${nameOf(piece.cursor.plan)}`);
    return await piece;
  };
  const store = new SqliteIngest(TABLES, undefined, { read }, undefined);
  await assertPlotsEqualRows(house.provider, (scan) => store.scan(scan), CAMPAIGN);
  const ofEach = (table) =>
    ["table", timeIndex(table), topicIndex(table)].map((plan) => `${table} ${plan}`);
  const wanted = [
    ...["plain", "declared", "hourly"].flatMap(ofEach),
    `declared ${topicIndex("declared")} by level`,
    "indexed indexed__ts",
    "indexed indexed__device__ts__value",
  ];
  assert.deepEqual(wanted.filter((plan) => !plans.has(plan)), []);
});

Deno.test("the plan depends on how much of the table is asked for", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath);
  const planOf = (scan) => {
    const whole = { ...EVERY_ROW, table: "declared", time: "_received_at", columns: ["value"] };
    const columns = columnsOf(TABLES[1]);
    return nameOf(readScan(database, { ...whole, ...scan }, undefined, columns).cursor.plan);
  };
  const fill = (time: string) =>
    database.exec(`DELETE FROM declared;
      WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 9999)
      INSERT INTO declared (_topic, _received_at, doc) SELECT 'p/d' || (i % 200), ${time}, '{}' FROM n`);
  const topics = (count: number) =>
    new Map([["_topic", Array.from({ length: count }, (_, i) => `p/d${i}`)]]);
  fill("i");
  for (
    const [scan, plan] of [
      [{}, "table"],
      [{ filter: "p/+", from: 0 }, "table"],
      [{ among: topics(100) }, "table"],
      [{ among: topics(4) }, topicIndex("declared")],
      [{ filter: "p/d7" }, topicIndex("declared")],
      [{ among: new Map([["device", ["d7"]]]) }, `${topicIndex("declared")} by level`],
      [{ filter: "p/+", from: 5_000, to: 5_030 }, timeIndex("declared")],
      [{ from: 5_000, to: 8_000 }, timeIndex("declared")],
    ]
  ) assert.equal(planOf(scan), plan);
  fill("i * 7919 % 10000");
  assert.equal(planOf({ from: 5_000, to: 8_000 }), "table");
  assert.equal(planOf({ from: 5_000, to: 5_030 }), timeIndex("declared"));
});

Deno.test("a document that another program has broken spoils no other row", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath);
  const insert = database.prepare("INSERT INTO plain (_topic, _received_at, doc) VALUES (?, 1, ?)");
  const reader = new KeyReader(house.provider.ingest(), 0, [queriedColumn("value")]);
  for (const broken of ["", "1,2", "{value:1}", 'x\x01{"value":1}', "x\0"]) {
    database.exec("DELETE FROM plain");
    for (const doc of ['{"value":2}', broken, '{"value":3}']) insert.run("t", doc);
    const scan = { ...EVERY_ROW, table: "plain", time: "_received_at", columns: ["value"] };
    const rows = (await Array.fromAsync(reader.scan(scan))).flat().sort(([a], [b]) => a - b);
    assert.deepEqual(rows.map(([, , value]) => value), [2, null, 3]);
  }
});
