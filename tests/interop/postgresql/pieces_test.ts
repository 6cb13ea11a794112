/** PostgreSQL cuts its work by the number of rows. These tests write between all the pieces. */
import assert from "node:assert/strict";
import { checkPostgresql } from "../../../src/storage/postgresql/check.ts";
import {
  addRows,
  assertCheckNamesShortRollup,
  assertRollupCountsEachRow,
  assertScansMissNoRow,
  rowsIn,
  TABLE,
} from "../../ingest/work_in_pieces.ts";
import { assertPacedWalksMissNothing } from "../../storage/paced_walks.ts";
import { PostgresServer, targetOf } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

Deno.test("walks through jobs and dead letters miss none", async () => {
  await using server = await PostgresServer.start();
  await using opened = await openProvider(server);
  await assertPacedWalksMissNothing(opened.provider);
});

Deno.test("work on ingest tables misses no row", async (t) => {
  await using server = await PostgresServer.start();
  for (const check of [assertScansMissNoRow, assertRollupCountsEachRow]) {
    await t.step(check.name, async () => {
      await using opened = await openProvider(server, { ingest: [TABLE] });
      await check(opened.provider, (scan) => opened.provider.ingest().scan(scan));
    });
  }

  await t.step("a new column is filled in every row", async () => {
    const narrow = { name: TABLE.name, columns: new Map(), index: [] };
    await using opened = await openProvider(server, { ingest: [narrow] });
    await addRows(opened.provider, 10_500);
    await opened.restart({ ingest: [TABLE] });
    const store = opened.provider.ingest();
    let steps = 0;
    for (; await store.buildIndexes(); steps++) {
      await store.remove(TABLE.name, [0, 1].map((i) => 10_000 - 502 * steps + i));
      await addRows(opened.provider, 2);
    }
    assert.ok(steps > 20);
    const rows = await rowsIn(store, { columns: ["at"] });
    assert.deepEqual(new Set(rows.map(([, , at]) => at)), new Set([5]));
  });

  await t.step("the check warns of a short rollup, and its advice repairs it", async () => {
    await using opened = await openProvider(server, { ingest: [TABLE] });
    await assertCheckNamesShortRollup({
      get provider() {
        return opened.provider;
      },
      async sql(text) {
        // The advice has to name the schema itself.
        const schema = text.startsWith("BEGIN") ? "public" : opened.schema;
        for (const each of text.split(";")) {
          if (/DELETE|UPDATE/.test(each)) await server.sql(schema, each);
        }
        await opened.restart();
      },
      async notes() {
        const notes = [];
        const report = { finding: assert.fail, note: (text) => notes.push(text), progress() {} };
        await checkPostgresql(targetOf(server.url, opened.schema), report);
        return notes;
      },
    });
  });
});
