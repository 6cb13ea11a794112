import assert from "node:assert/strict";
import { removeChosen } from "../../src/ingest/maintenance/removal.ts";
import { readDeletion } from "../../src/operations/tables/parameters.ts";
import { SqliteIngest } from "../../src/storage/sqlite/loop/ingest_store.ts";
import { readScan } from "../../src/storage/sqlite/tables/scan.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import { longTable, TABLES } from "./old_tables.ts";
import { IngestPlant } from "./plant.ts";

Deno.test("the deletion of one row reads few pages of a long table", async () => {
  await using house = await openProvider({ ingest: TABLES });
  await longTable(house.provider, 20_000);
  using database = openDatabase(house.filePath, { readOnly: true });
  const bytesRead = () => Number(/rchar: (\d+)/.exec(Deno.readTextFileSync("/proc/self/io"))[1]);
  const read = ({ scan, cursor, columns }) =>
    Promise.resolve(readScan(database, scan, structuredClone(cursor), columns));
  const store = new SqliteIngest(TABLES, undefined, { read }, undefined);
  store.remove = (table, ids) => house.provider.ingest().remove(table, ids);
  const choice = readDeletion(TABLES[0], "12345", new URLSearchParams());
  const before = bytesRead();
  assert.equal(
    await removeChosen(store, { ...choice, table: "Readings", time: "_received_at" }),
    1,
  );
  const bytes = bytesRead() - before;
  const { size } = database.prepare(
    "SELECT page_count * page_size AS size FROM pragma_page_count, pragma_page_size",
  ).get();
  assert.ok(bytes < size / 10, `${bytes} of ${size} bytes were read`);
});

Deno.test("a row's id is not taken for an _id in the payloads", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes:\n- {filter: plant/#, table: readings, " +
      "columns: {sensor: {type: INTEGER, from: _id}}}",
  });
  await plant.publish([2, 1, 1, 3].map((_id) => ["plant/a", { _id }]));
  const leaves = async (path: string, user?: string) => {
    await plant.request(`ingest/readings${path}`, "DELETE", user);
    return plant.sql("SELECT sensor FROM readings ORDER BY _id").map(({ sensor }) => sensor);
  };
  assert.deepEqual(await leaves("/1", "panel"), [2, 1, 1, 3]);
  assert.deepEqual(await leaves("/1"), [1, 1, 3]);
  assert.deepEqual(await leaves("/1"), [1, 1, 3]);
  assert.deepEqual(await leaves("?_id=1"), [3]);
});
