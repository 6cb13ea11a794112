import assert from "node:assert/strict";
import { backUp } from "../../../src/storage/backup/copy.ts";
import { snapshotsToSqlite } from "../../../src/storage/migrate/snapshots_to_sqlite.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { checkAtStart } from "../../../src/storage/sqlite/workers/connection/start_check.ts";
import { openDatabase } from "../../support/database.ts";
import { check } from "../check/support.ts";
import { PROGRESS_UP_TO_9 } from "../conformance/positions.ts";
import { STORES } from "../conformance/subject.ts";
import { RecordedReport, STAMP } from "../migrate/support.ts";
import { change, salvaged } from "../salvage/support.ts";
import { testProvider } from "../sqlite/support/provider.ts";
import { EMPTIED, filled, GARBLED, PLAIN, progressScript, read, WHOLE } from "./databases.ts";

async function open() {
  const directory = Deno.makeTempDirSync({ prefix: "saguin-progress-" });
  const opened = {
    directory,
    path: `${directory}/main.db`,
    copy: `${directory}/copy.db`,
    sql: (text) => change(opened.path, text),
    findings: async (path = opened.path) => (await check(path)).findings,
    warnings: () => `${opened.log.lines.map(({ msg }) => msg)}`,
    async restart(path = opened.path) {
      await opened.stop?.();
      Object.assign(opened, testProvider(path, { readConnections: 0 }));
      await opened.provider.open(STORES);
    },
    async [Symbol.asyncDispose]() {
      await opened.stop();
      Deno.removeSync(directory, { recursive: true });
    },
  };
  await opened.restart();
  return opened;
}

function garble(path: string, text: string, byte: number): void {
  const bytes = Deno.readFileSync(path);
  for (const { index } of new TextDecoder("latin1").decode(bytes).matchAll(text)) {
    bytes[index] = byte;
  }
  Deno.writeFileSync(path, bytes);
}

progressScript("sqlite", open);

Deno.test("a garbled position that is moved back has empty progress", async () => {
  await using opened = await filled(open());
  opened.sql("UPDATE positions SET offset = 6");
  await opened.restart();
  assert.deepEqual(await read(opened), EMPTIED);
});

Deno.test("progress moves to snapshots and back", async () => {
  await using opened = await filled(open());
  await opened.stop();
  const folder = `${opened.directory}/snapshots`;
  await sqliteToSnapshots(opened.path, folder, STAMP, new RecordedReport());
  assert.deepEqual(await opened.findings(folder), []);
  await snapshotsToSqlite(folder, opened.copy, STAMP, new RecordedReport());
  await opened.restart(opened.copy);
  assert.deepEqual(await read(opened), WHOLE);
});

Deno.test("a backup copies progress, even if it is garbled", async () => {
  await using opened = await filled(open());
  await opened.stop();
  garble(opened.path, "b/#", 0xff);
  await backUp(opened.path, opened.copy, { copied() {}, checking() {} }, "full");
  assert.deepEqual(await opened.findings(opened.copy), [GARBLED]);
});

const SALVAGES = {
  "keeps sound progress": [() => {}, WHOLE],
  "keeps a position whose progress is not even UTF-8": [
    (path) => garble(path, "b/#", 0xff),
    EMPTIED,
  ],
  "keeps progress whose column has a garbled name": [(path) => {
    garble(path, "filter_progress", 0x67);
    using database = openDatabase(path);
    assert.throws(() => checkAtStart(database), /definition of positions is garbled/);
  }, WHOLE],
  "cuts progress off where the records end": [
    (path) =>
      change(path, "DELETE FROM records WHERE offset > 8; UPDATE channels SET next = min(next, 9)"),
    { ...PLAIN, filterProgress: PROGRESS_UP_TO_9 },
  ],
};

for (const [name, [damage, expected]] of Object.entries(SALVAGES)) {
  Deno.test(`a salvage ${name}`, async () => {
    await using opened = await filled(open());
    await opened.stop();
    damage(opened.path);
    const report = await salvaged({ damaged: opened.path, database: opened.copy });
    assert.equal(
      /client a may get records of channel events twice/.test(Deno.inspect(report)),
      expected !== WHOLE,
    );
    assert.deepEqual(await opened.findings(opened.copy), []);
    await opened.restart(opened.copy);
    assert.deepEqual(await read(opened), expected);
  });
}
