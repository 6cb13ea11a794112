/** A copy that has holes for the free pages is as good as a whole one. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { copyFiles } from "../../../src/storage/backup/files_copy.ts";
import { copiedBytesOf, usedPagesOf } from "../../../src/storage/backup/free_pages.ts";
import { readStep, STEP_BYTES } from "../../../src/storage/backup/lasting_reader.ts";
import { testFolder } from "../../support/test_folder.ts";

const ROWS = "SELECT id, hex(body) AS body FROM t";

for (const pageSize of [512, 4096, 16_384]) {
  Deno.test(`a copy with holes has all rows, also those that reuse free pages meanwhile (${pageSize})`, async () => {
    const folder = testFolder();
    const [source, target] = [`${folder}/source.db`, `${folder}/copy.db`];
    using writer = new DatabaseSync(source);
    writer.exec(`PRAGMA page_size=${pageSize}; PRAGMA journal_mode=WAL; PRAGMA secure_delete=0;
      CREATE TABLE t (id INTEGER PRIMARY KEY, body)`);
    const insert = (rows: number) =>
      writer.exec(`WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rows})
        INSERT INTO t (body) SELECT iif(i % 97, randomblob(i * 37 % 9000), zeroblob(20000)) FROM n`);
    insert(1000);
    writer.exec("DELETE FROM t WHERE id > 50 AND id % 100 > 0; PRAGMA wal_checkpoint(TRUNCATE)");
    insert(5);
    using reader = new DatabaseSync(source);
    reader.exec("BEGIN; SELECT count(*) FROM t");
    const used = usedPagesOf(reader, () => {});
    insert(20);
    writer.exec("DELETE FROM t WHERE id < 10; PRAGMA wal_checkpoint(PASSIVE)");

    using file = Deno.openSync(source);
    const buffer = new Uint8Array(STEP_BYTES);
    Deno.writeTextFileSync(target, "");
    await copyFiles((at) => readStep(file, at, buffer), source, target, () => {}, 0, used);
    // Freed pages that are full of zeros could be trunks, so they are copied beyond the estimate.
    const { size, blocks } = Deno.statSync(target);
    assert.ok(
      512 * blocks < size / 3 && 512 * blocks < copiedBytesOf(used) + 256 * 1024,
      `${512 * blocks} of ${size}, not ${copiedBytesOf(used)}`,
    );
    using copy = new DatabaseSync(target);
    assert.equal(copy.prepare("PRAGMA integrity_check").get().integrity_check, "ok");
    assert.deepEqual(copy.prepare(ROWS).all(), writer.prepare(ROWS).all());
    Deno.removeSync(folder, { recursive: true });
  });
}
