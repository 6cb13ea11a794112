import assert from "node:assert/strict";
import { expireImported } from "../../src/ingest/maintenance/expired_imports.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { expiredOf } from "../../src/ingest/maintenance/undo.ts";
import { KeptRollup } from "../../src/ingest/rollups/rollup.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import { HOUR_MS, ROLLUP, rowsIn, TABLE } from "./work_in_pieces.ts";

Deno.test("N40 an undo after an interrupted expiry keeps just the bucket with an expired live row", async () => {
  await using house = await openProvider({ ingest: [TABLE] });
  using database = openDatabase(house.filePath);
  database.exec(
    `WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 6000)
    INSERT INTO readings (_topic, _received_at, _message_id, doc)
    SELECT 't', i % 3 * ${HOUR_MS}, iif(i = 1, NULL, 'import'), '{"value": 1}' FROM n`,
  );
  const [provider, store] = [house.provider, house.provider.ingest()];
  const kept = new KeptRollup(ROLLUP, TABLE, ["t"], store);
  await kept.catchUp(() => {});
  store.remove = async (table, ids) => {
    delete store.remove;
    await store.remove(table, ids);
    throw new Error("interrupted");
  };
  await assert.rejects(expireImported(provider, [kept], 3 * HOUR_MS), /interrupted/);
  await expireImported(provider, [kept], 3 * HOUR_MS);
  assert.equal(await store.trim(0, 3 * HOUR_MS), 1);

  const choice = { ...EVERY_ROW, among: new Map([["_message_id", ["import"]]]) };
  const { mixed } = await kept.forget(choice, await expiredOf(provider, kept, choice));
  assert.deepEqual([...mixed.of([null])], [HOUR_MS]);
  const left = await rowsIn(store, { table: "hourly", columns: ["_bucket", "value_count"] });
  assert.deepEqual(left.map((row) => row.slice(2)), [[HOUR_MS, 2000]]);
});
