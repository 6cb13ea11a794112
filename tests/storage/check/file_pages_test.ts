/** The check of a file's pages, held against SQLite's own check. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { checkFilePages } from "../../../src/storage/damage/check/file_pages.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { openDatabase } from "../../support/database.ts";
import { Random, seeded } from "../../support/random.ts";

function findingsIn(path: string): string[] {
  const findings: string[] = [];
  const report = { finding: (text) => findings.push(text), note: assert.fail, progress() {} };
  assert.ok(checkFilePages(path, report));
  return findings;
}

function isSound(path: string): boolean {
  try {
    using database = new DatabaseSync(path, { readOnly: true });
    return database.prepare("PRAGMA integrity_check(1)").get().integrity_check === "ok";
  } catch {
    return false;
  }
}

/** Writes trees of both kinds, with overflow pages, free blocks and free pages. */
function fill(path: string, pageSize: number, vacuum: string, random: Random): void {
  using database = new DatabaseSync(path);
  database.exec(`PRAGMA page_size=${pageSize}; PRAGMA auto_vacuum=${vacuum}; PRAGMA synchronous=OFF;
    BEGIN; CREATE TABLE a(id INTEGER PRIMARY KEY, v); CREATE INDEX a_v ON a(v);
    CREATE TABLE b(v PRIMARY KEY) WITHOUT ROWID; CREATE TABLE empty(v)`);
  const inserts = ["a VALUES (?1, ?2)", "b VALUES (coalesce(?2, ?1 % 2))"]
    .map((into) => database.prepare(`INSERT OR REPLACE INTO ${into}`));
  for (let i = 0; i < 400; i++) {
    const length = random.below(random.chance(0.1) ? 3 * pageSize : 60);
    const value = random.chance(0.1) ? null : `${i}`.padEnd(length, "\x05");
    const id = random.between(-200, 200) * random.pick([1, 2 ** 40]);
    for (const insert of inserts) insert.run(id, value);
  }
  database.exec("DELETE FROM a WHERE id % 3 = 0; DELETE FROM b WHERE length(v) % 3 = 0; COMMIT");
}

Deno.test("the check of pages agrees with SQLite on sound files and on broken pages", async () => {
  const folder = Deno.makeTempDirSync();
  const path = `${folder}/file.db`;
  const holds = (pageSize, vacuum, seed) => {
    const random = new Random(seed);
    Deno.writeFileSync(path, new Uint8Array());
    fill(path, pageSize, vacuum, random);
    assert.deepEqual(findingsIn(path), []);
    const sound = Deno.readFileSync(path);
    for (let i = 0; i < 20; i++) {
      const bytes = sound.slice();
      const start = random.between(2, bytes.length / pageSize - 1) * pageSize;
      const isWhole = random.chance(0.5);
      if (isWhole) bytes.fill(random.pick([0, 0xff, 13, 5]), start, start + pageSize);
      else bytes[start + random.below(random.pick([12, pageSize]))] ^= 1 << random.below(8);
      Deno.writeFileSync(path, bytes);
      const isFound = findingsIn(path).length > 0;
      if (isFound) assert.ok(!isSound(path), "a sound file was refused");
      // The last page of a long value has only its contents, and the maps of auto_vacuum are not read.
      const hasStructure = sound.subarray(start, start + 4).some(Boolean) && vacuum === "NONE";
      if (isWhole && hasStructure && !isFound) assert.ok(isSound(path), "a broken page was missed");
    }
  };
  const property = fc.property(
    fc.constantFrom(512, 2048, 4096, 65_536),
    fc.constantFrom("NONE", "NONE", "INCREMENTAL"),
    fc.nat(),
    holds,
  );
  try {
    await fc.assert(property, {
      seed: seeded("file pages").below(2 ** 30),
      numRuns: 12 * CAMPAIGN,
    });
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});

Deno.test("a scheduled backup with the check of pages is refused for a broken page", async () => {
  await using broker = await BrokerProcess.start((place) => {
    Deno.mkdirSync(`${place.directory}/backups`);
    return configurationText(place, {
      providerKeys:
        `backup_dir: ${place.directory}/backups\nbackup_interval: 1s\nbackup_check: pages`,
    });
  });
  const [, file] = /file=(\S+)/.exec(await broker.line(/made a backup/));
  await broker.stop();
  assert.ok(isSound(file));
  let page;
  {
    using database = openDatabase(broker.database);
    database.exec("CREATE TABLE own(v)");
    page = database.prepare(
      "SELECT rootpage, page_size FROM sqlite_schema, pragma_page_size WHERE name = 'own'",
    ).get();
  }
  const start = (page.rootpage - 1) * page.page_size;
  const bytes = Deno.readFileSync(broker.database);
  Deno.writeFileSync(broker.database, bytes.fill(0, start, start + page.page_size));
  await broker.startAgain();
  await broker.line(new RegExp(`backup failed.*page ${page.rootpage} is of the wrong kind`));
});
