/** SQLite's work that the clock cuts into pieces, with a cut at every step. */
import assert from "node:assert/strict";
import { serialize } from "node:v8";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { checkDatabase } from "../../src/storage/damage/check/check_database.ts";
import { SqliteIngest } from "../../src/storage/sqlite/loop/ingest_store.ts";
import { buildIndexes } from "../../src/storage/sqlite/tables/index_building.ts";
import { readIngested } from "../../src/storage/sqlite/tables/query.ts";
import { readScan } from "../../src/storage/sqlite/tables/scan.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import {
  addRows,
  assertCheckNamesShortRollup,
  assertRollupCountsEachRow,
  assertScansMissNoRow,
  oneStep,
  rowsIn,
  TABLE,
} from "./work_in_pieces.ts";

function scanInSteps(database) {
  return async function* (scan) {
    let cursor;
    while (!cursor?.ended) {
      const piece = oneStep(() => readScan(database, scan, cursor));
      cursor = structuredClone(piece.cursor);
      yield JSON.parse(piece.rows);
    }
  };
}

Deno.test("a scan gives each row once, whatever is written between its steps", async () => {
  await using house = await openProvider({ ingest: [TABLE] });
  using database = openDatabase(house.filePath, { readOnly: true });
  await assertScansMissNoRow(house.provider, scanInSteps(database));
});

Deno.test("N19 a rollup counts each row, whatever is written between its steps", async () => {
  await using house = await openProvider({ ingest: [TABLE] });
  using database = openDatabase(house.filePath, { readOnly: true });
  await assertRollupCountsEachRow(house.provider, scanInSteps(database));
});

for (
  const [column, keyOf, more] of [
    ["_topic", (n) => `t/${n}`, { newestBy: ["_topic"] }],
    ["_topic", (n) => `t/${n}`, { newestBy: ["_topic"], from: 0 }],
    ["_received_at", (n) => n, {}],
  ]
) {
  const kind = [column, ...Object.keys(more)].join(", ");
  Deno.test(`what a scan copies between threads grows no faster than its list: ${kind}`, async () => {
    await using house = await openProvider({ ingest: [TABLE] });
    using database = openDatabase(house.filePath);
    database.exec(`WITH n(i) AS (SELECT 1000 UNION ALL SELECT i + 1 FROM n WHERE i < 1999)
      INSERT INTO readings (_id, _topic, _received_at, doc)
      SELECT i, 't/' || i, i, '{}' FROM n WHERE i % 10 > 0`);
    const scanOf = async (count, filter?) => {
      let bytes = 0;
      const read = ({ scan, cursor }) => {
        const piece = oneStep(() => readScan(database, scan, structuredClone(cursor)));
        bytes += serialize([scan, cursor, piece]).length;
        return Promise.resolve(piece);
      };
      const listed = Array.from({ length: count }, (_, n) => 1_000 + n);
      const among = new Map([[column, [...listed, ...listed].map(keyOf)]]);
      const scan = { ...EVERY_ROW, table: TABLE.name, time: "_received_at", columns: [], ...more };
      const store = new SqliteIngest([TABLE], undefined, { read }, undefined);
      const rows = await Array.fromAsync(store.scan({ ...scan, among, filter }));
      const expected = listed.filter((n) => filter ? filter === `t/${n}` : n % 10 > 0);
      assert.deepEqual(rows.flat().map(([id]) => id), expected);
      return bytes;
    };
    const growth = await scanOf(800) / await scanOf(200);
    assert.ok(growth < 5, `four times the keys took ${growth} times the bytes`);
    await scanOf(200, "t/1151");
  });
}

for (const stepMs of [1_000, 3_000]) {
  Deno.test(`a query whose pieces take ${stepMs} ms gives each row once`, async () => {
    await using house = await openProvider({ ingest: [TABLE] });
    using database = openDatabase(house.filePath, { readOnly: true });
    await addRows(house.provider, 1_500);
    const written = house.provider.ingest();
    const expected = (await rowsIn(written)).map(([id]) => id).reverse();
    let now = 0;
    const read = async ({ read }) => {
      const piece = readIngested(database, read);
      now += stepMs;
      await written.remove(TABLE.name, piece.rows.slice(-3).map(({ id }) => id));
      await addRows(house.provider, 2);
      return piece;
    };
    const store = new SqliteIngest([TABLE], undefined, { read }, { monotonic: () => now });
    const seen = [];
    let before;
    do {
      const { rows, next } = await store.query({ table: 0, conditions: [], limit: 1_000, before });
      seen.push(...rows.map(({ id }) => id));
      before = next;
    } while (before !== undefined);
    assert.deepEqual(seen, expected);
  });
}

Deno.test("an index is whole, whatever is written between the steps of its build", async () => {
  await using house = await openProvider({ ingest: [{ ...TABLE, index: [] }] });
  await addRows(house.provider, 3_000);
  await house.close();
  using database = openDatabase(house.filePath);
  let steps = 0;
  for (; oneStep(() => buildIndexes(database, [TABLE])); steps++) {
    // The last row that was copied is among those that go.
    database.exec(`DELETE FROM readings WHERE _id % 50 = 0 AND _id <= ${500 * (steps + 1)};
      UPDATE readings SET doc = '{"at":${steps}}' WHERE _id % 97 = ${steps};
      INSERT INTO readings (_topic, _received_at, doc) VALUES ('t/1', 1, '{"at":7}')`);
  }
  assert.ok(steps >= 6);
  assert.equal(database.prepare("PRAGMA integrity_check").get().integrity_check, "ok");
});

Deno.test("the check warns of a rollup that counts too few rows, and its advice repairs it", async () => {
  await using house = await openProvider({ ingest: [TABLE] });
  await assertCheckNamesShortRollup({
    get provider() {
      return house.provider;
    },
    async sql(text) {
      await house.close();
      using database = openDatabase(house.filePath);
      database.exec(text);
      await house.again();
    },
    notes() {
      const notes = [];
      const note = (text) => notes.push(text);
      checkDatabase(house.filePath, { finding: assert.fail, note, progress() {} });
      return notes.filter((text) => text.includes("rollup"));
    },
  });
});
