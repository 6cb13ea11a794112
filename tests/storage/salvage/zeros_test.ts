import assert from "node:assert/strict";
import { openDatabase } from "../../support/database.ts";
import { insertWithChecksum } from "../../../src/storage/sqlite/checksums/tables.ts";
import { addLastColumns } from "../../../src/storage/sqlite/tables/appended_columns.ts";
import { query } from "../../upgrade/contents.ts";
import { change, salvaged, stored } from "./support.ts";

const PAGE = 2048;

Deno.test("S344 a salvage keeps a record that passes its checksum, although it ends like an erased page", async () => {
  using site = stored();
  let erased: number;
  {
    using database = openDatabase(site.damaged);
    database.exec("BEGIN");
    addLastColumns(database, { records: ["checksum INTEGER"] });
    const { checksum: _, ...like } = database.prepare(
      "SELECT *, 1 AS timestamp FROM records WHERE channel = 'events'",
      { readBigInts: true },
    ).get()!;
    const insert = database.prepare(
      `INSERT ${insertWithChecksum(database, "records", Object.keys(like))}`,
    );
    const add = (offset: bigint, payload: Uint8Array) =>
      insert.run(...Object.values({ ...like, client: null, offset, payload }));
    const photo = new Uint8Array(5000).fill(7);
    add(3n, photo);
    add(4n, photo);
    const last = database.prepare(
      "SELECT pageno, payload FROM dbstat WHERE name = 'records' AND pagetype = 'overflow' ORDER BY path DESC",
    ).get() as Record<string, number>;
    erased = last.pageno;
    add(5n, photo.fill(0, 8 - last.payload));
    database.exec("UPDATE channels SET next = 6 WHERE name = 'events'; COMMIT");
  }
  Deno.writeFileSync(
    site.damaged,
    Deno.readFileSync(site.damaged).fill(0, (erased - 1) * PAGE, erased * PAGE),
  );
  const { lostRecords } = await salvaged(site);
  assert.deepEqual(lostRecords.map(({ offsets }) => offsets), [[[4, 4]]]);
  assert.deepEqual(
    query(site.database, "SELECT offset FROM records WHERE length(payload) = 5000"),
    [3, 5],
  );
});

for (const headers of ["", "[[", '["ab"]', "7"]) {
  Deno.test(`S311 a record with the headers '${headers}' does not stop a salvage`, async () => {
    using site = stored();
    change(site.damaged, `UPDATE records SET headers = '${headers}' WHERE offset = 1`);
    const others = "SELECT channel || topic FROM records WHERE offset > 1 AND channel = 'events'";
    const before = query(site.damaged, others);
    await salvaged(site);
    assert.deepEqual(query(site.database, others), before);
  });
}
