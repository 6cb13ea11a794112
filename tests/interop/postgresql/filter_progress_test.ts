import assert from "node:assert/strict";
import { systemClock } from "../../../src/platform/time/clock.ts";
import { postgresqlToSqlite } from "../../../src/storage/migrate/postgresql_to_sqlite.ts";
import { sqliteToPostgresql } from "../../../src/storage/migrate/sqlite_to_postgresql.ts";
import { findServer } from "../../../src/storage/postgresql/client/connection.ts";
import { progressText } from "../../../src/storage/sessions/progress_text.ts";
import {
  EMPTIED,
  filled,
  PLAIN,
  progressScript,
  read,
  save,
  WHOLE,
} from "../../storage/filter_progress/databases.ts";
import { STAMP } from "../../storage/migrate/support.ts";
import { change } from "../../storage/salvage/support.ts";
import { inTempDir } from "../../storage/sqlite/support/provider.ts";
import { serverOfFile, targetOf } from "./support/server.ts";
import { findingsIn, openProvider } from "./support/subject.ts";

const server = await serverOfFile();

async function open(options = {}) {
  let ahead = 0;
  const clock = {
    wall: () => systemClock.wall(),
    monotonic: () => systemClock.monotonic() + ahead,
  };
  const opened = await openProvider(server, { clock, ...options });
  return Object.assign(opened, {
    findings: () => findingsIn(server, opened.schema),
    warnings: () => opened.lines.join("\n"),
    skipMinute: () => ahead += 60_000,
  });
}

progressScript("postgresql", open);

Deno.test("progress moves to SQLite and back, and a garbled value stops no migration", () =>
  inTempDir(async (path) => {
    await using first = await filled(open());
    await first.provider.close();
    const report = { note() {}, progress() {}, copied() {} };
    await postgresqlToSqlite(path, targetOf(server.url, first.schema), STAMP, report);
    for (const [suffix, expected] of [["''", WHOLE], ["char(0)", EMPTIED]]) {
      change(path, `UPDATE positions SET filter_progress = filter_progress || ${suffix}`);
      const schema = server.schema();
      await sqliteToPostgresql(path, targetOf(server.url, schema), STAMP, report);
      await using moved = await open({ schema });
      assert.deepEqual(await read(moved), expected);
    }
  }));

Deno.test("a role that may not add the column stores bare positions until the owner has added it", async () => {
  await using opened = await filled(open(), { ...PLAIN, offset: 1 });
  await opened.sql("ALTER TABLE positions OWNER TO postgres");
  await opened.sql("GRANT ALL ON positions TO saguin");
  await save(opened, WHOLE);
  assert.deepEqual(await read(opened), PLAIN);
  assert.match(opened.warnings(), /filter_progress cannot be added.*must be owner/);
  await opened.sql("ALTER TABLE positions ADD COLUMN filter_progress text");
  opened.skipMinute();
  await save(opened, WHOLE);
  assert.deepEqual(await read(opened), WHOLE);
});

Deno.test("the lock of a dump delays the column, but not the position", async () => {
  await using opened = await filled(open(), { ...PLAIN, offset: 1 });
  const dump = await findServer(targetOf(server.url, opened.schema), { settings: {} });
  try {
    await dump.run([["BEGIN"], ["LOCK positions IN ACCESS SHARE MODE"]]);
    await save(opened, WHOLE);
    assert.deepEqual(await read(opened), PLAIN);
    await dump.run([["COMMIT"]]);
  } finally {
    await dump.end();
  }
  opened.skipMinute();
  await save(opened, WHOLE);
  assert.deepEqual(await read(opened), WHOLE);
});

Deno.test("progress counts against max_bytes", async () => {
  await using opened = await filled(open({ maxBytes: 1_000_000 }), PLAIN);
  const before = opened.provider.statistics().bytes;
  await save(opened, WHOLE);
  assert.equal(
    opened.provider.statistics().bytes - before,
    new TextEncoder().encode(progressText(WHOLE)).length,
  );
  await save(opened, PLAIN);
  assert.equal(opened.provider.statistics().bytes, before);
});
