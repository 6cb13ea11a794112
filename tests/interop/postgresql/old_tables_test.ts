import assert from "node:assert/strict";
import { assertIdleRollupsRest, longTable, TABLES } from "../../ingest/old_tables.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("idle rollups share one read, and wake for new rows and expired buckets", async () => {
  await using opened = await openProvider(server, { ingest: TABLES });
  await assertIdleRollupsRest(opened.provider);
});

Deno.test("the last values by a level need few rows", async () => {
  const ROWS = 20_000;
  await using opened = await openProvider(server, { ingest: TABLES });
  const assertLastValues = await longTable(opened.provider, ROWS);
  await opened.sql('ANALYZE "Readings"');
  const rowsRead = async () => {
    // A connection reports its counts when it ends.
    const [[began]] = await opened.sql("SELECT now()::text");
    await opened.restart();
    const older = "SELECT 1 FROM pg_stat_activity WHERE backend_type = 'client backend' " +
      "AND pid <> pg_backend_pid() AND backend_start < $1::text::timestamptz";
    await until("the connections' end", async () => (await opened.sql(older, began)).length === 0);
    const sql = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables " +
      `WHERE relid = '"Readings"'::regclass`;
    return Number((await opened.sql(sql))[0][0]);
  };
  const before = await rowsRead();
  await assertLastValues(opened.provider.ingest());
  const rows = await rowsRead() - before;
  assert.ok(rows > 0 && rows < ROWS / 4, `${rows} rows were read`);
});
