import assert from "node:assert/strict";
import { postgresqlToSqlite } from "../../../src/storage/migrate/postgresql_to_sqlite.ts";
import { sqliteToPostgresql } from "../../../src/storage/migrate/sqlite_to_postgresql.ts";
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
  const opened = await openProvider(server, options);
  return Object.assign(opened, {
    findings: () => findingsIn(server, opened.schema),
    warnings: () => opened.lines.join("\n"),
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
