import assert from "node:assert/strict";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { SqliteIngest } from "../../src/storage/sqlite/loop/ingest_store.ts";
import { readScan } from "../../src/storage/sqlite/tables/scan.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import { assertIdleRollupsRest, longTable, TABLES } from "./old_tables.ts";

Deno.test("idle rollups share one read, and wake for new rows and expired buckets", async () => {
  await using house = await openProvider({ ingest: TABLES });
  await assertIdleRollupsRest(house.provider);
});

Deno.test("the last values by a level need few pages", async () => {
  await using house = await openProvider({ ingest: TABLES });
  const assertLastValues = await longTable(house.provider, 20_000);
  using database = openDatabase(house.filePath, { readOnly: true });
  const bytesRead = () => Number(/rchar: (\d+)/.exec(Deno.readTextFileSync("/proc/self/io"))[1]);
  const read = ({ scan, cursor, columns }) =>
    Promise.resolve(readScan(database, scan, structuredClone(cursor), columns));
  const before = bytesRead();
  await assertLastValues(new SqliteIngest(TABLES, undefined, { read }, undefined));
  const bytes = bytesRead() - before;
  const { size } = database.prepare(
    "SELECT page_count * page_size AS size FROM pragma_page_count, pragma_page_size",
  ).get();
  assert.ok(bytes < size / 4, `${bytes} of ${size} bytes were read`);
});

Deno.test("a table with a topic for each row is read in its own order", async () => {
  await using house = await openProvider({ ingest: TABLES });
  using database = openDatabase(house.filePath);
  database.exec(`WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999)
    INSERT INTO other (_topic, _received_at, doc) SELECT 'p/s/d/' || i, i, '{}' FROM n`);
  const by = ["device"];
  const scan = { ...EVERY_ROW, table: "other", time: "_received_at", columns: by, newestBy: by };
  const { plan } = readScan(database, scan, undefined, columnsOf(TABLES[1])).cursor;
  assert.equal(plan.index, undefined);
});
