/** Repeats, expiry and undo of imports, on a real database in this process. */
import assert from "node:assert/strict";
import { ImportFile } from "../../src/import/file.ts";
import { TableImport } from "../../src/import/import.ts";
import { ImportReport } from "../../src/import/report.ts";
import { IngestMaintenance } from "../../src/ingest/maintenance/maintenance.ts";
import { KeptRollup } from "../../src/ingest/rollups/rollup.ts";
import { readDeletion } from "../../src/operations/tables/parameters.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { noteRow, storeRows } from "../../src/storage/notes/rows.ts";
import { NoteStore } from "../../src/storage/notes/store.ts";
import { IMPORT_PASSES } from "../../src/storage/notes/table_kinds.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";

const ROUTE = `{filter: ha/+, table: t, columns: {state: REAL},
  rollups: [{table: days, every: 1d, values: [state], retention_period: none}]}`;
const TOPIC = "ha/{entity_id}";
const NOON = Date.UTC(2025, 6, 1, 12);
const HEADER = "entity_id,state,last_changed,mode\n";
const csvOf = (lines: number, at = NOON) => HEADER + `a,1,${at},x\n`.repeat(lines);

async function openSite(route = ROUTE) {
  const ingest = accepted(load(`${LEAST}ingest: {routes: [${route}]}`)).ingest!;
  const [table] = ingest.tables;
  const house = await openProvider({ ingest: [table] });
  const { provider } = house;
  const maintenance = () =>
    new IngestMaintenance(ingest, provider, provider.ingest(), {}, { commit() {} });
  const fileOf = (text: string) => {
    Deno.writeTextFileSync(`${house.filePath}.csv`, text);
    return new ImportFile(`${house.filePath}.csv`);
  };
  return {
    ...house,
    table,
    fileOf,
    counts: () => house.rows("SELECT state_count AS n FROM days").map(({ n }) => n),
    async imports(text: string, flags: object = { topic: TOPIC }, now = Date.now()) {
      const report = new ImportReport(table, ["ha/+"], now, () => {}, () => {});
      const work = new TableImport(fileOf(text), table, ingest.routes, report);
      await work.examine(flags);
      await work.run(provider);
      // A broker finds the notes when it opens the storage.
      provider.unopened = ["$saguin/imports"];
      return report.summary(1).join("\n");
    },
    expire: () => maintenance().expireImported(0, Date.now()),
    /** Sends the deletions that an import has printed, and returns the spans that they kept. */
    async undo(said: string) {
      const kept = [];
      for (const [, ids, query] of said.matchAll(/ingest\/t(?:\/([\d-]+))?\?(\S+)/g)) {
        const choice = readDeletion(table, ids, new URLSearchParams(query));
        kept.push(...(await maintenance().erase(0, choice)).kept);
      }
      return kept;
    },
    /** Storage is full from the moment that the table has this many rows. */
    fullAt(rows: number) {
      const submit = provider.submit.bind(provider);
      provider.submit = (entry) =>
        house.rows("SELECT 1 FROM t").length < rows
          ? submit(entry)
          : entry.settled(new StorageFailure("full", "storage is full"));
      return () => delete provider.submit;
    },
  };
}

for (const isOtherBetween of [false, true]) {
  Deno.test(`N40 a resumed import is taken back, with another between: ${isOtherBetween}`, async () => {
    await using site = await openSite();
    const other = csvOf(3, Date.UTC(2024, 0));
    const makeRoom = site.fullAt(2000);
    await assert.rejects(site.imports(csvOf(2001)), /full/);
    makeRoom();
    if (isOtherBetween) await site.imports(other);
    const said = await site.imports(csvOf(2001));
    await site.imports(other);
    if (!isOtherBetween) await site.expire();
    assert.deepEqual(await site.undo(said), []);
    assert.deepEqual(site.counts(), [3]);
    assert.match(await site.imports(csvOf(2001)), /Imported 2001 rows/);
  });
}

Deno.test("N40 another --topic adds the lines that were left out, also beside a needless flag", async () => {
  await using site = await openSite();
  const text = `time,state,entity_id,topic\n${NOON},1,a,ha/a\n${NOON},2,b,\n`;
  assert.match(await site.imports(text, {}), /Imported 1 row/);
  assert.match(await site.imports(text, { topic: TOPIC, timeZone: "UTC" }), /Imported 1 row/);
});

Deno.test("N40 rows that expire in a full storage are taken back, or their buckets listed", async () => {
  for (const [fullAt, counts] of [[1, []], [0, [3]]] as const) {
    await using site = await openSite();
    const said = await site.imports(csvOf(3));
    const makeRoom = site.fullAt(fullAt);
    await site.expire();
    makeRoom();
    assert.deepEqual(site.rows("SELECT 1 FROM t"), []);
    const later = await site.imports(csvOf(2, Date.UTC(2024, 0)));
    assert.deepEqual(await site.undo(later), []);
    assert.equal((await site.undo(said)).length, counts.length);
    assert.deepEqual(site.counts(), counts);
  }
});

Deno.test("N40 a file whose note has no count of lines gets its short lines once, and all after an undo", async () => {
  await using site = await openSite();
  const { provider, table } = site;
  const text = `${HEADER}b,2,${NOON}\na,1,${NOON},x\nb,3,${NOON}\n`;
  using database = openDatabase(site.filePath);
  database.exec(`INSERT INTO t (_topic, _received_at, _message_id, doc)
    VALUES ('ha/a', ${NOON}, 'import', '{"state": 1}')`);
  await new KeptRollup(table.rollups![0], table, ["ha/+"], provider.ingest()).catchUp(() => {});
  database.exec("DELETE FROM t");
  const notes = (await NoteStore.open(provider, IMPORT_PASSES)).values;
  const key = `t/${await site.fileOf(text).hash(() => {})}`;
  const pass = { templates: [TOPIC], filters: ["ha/+"], line: 3 };
  await storeRows(provider, [noteRow(notes, key, [pass]), noteRow(notes, "t", NOON)]);

  assert.match(await site.imports(text), /Imported 2 rows[^]*has stored: 1\./);
  const said = await site.imports(text);
  assert.match(said, /Imported 0 rows[^]*has stored: 3\./);
  assert.equal((await site.undo(said)).length, 1);
  assert.equal((await site.undo(said)).length, 1);
  assert.match(await site.imports(text), /Imported 3 rows/);
});

Deno.test("N40 a site without imports pays nothing for them in a sweep or a deletion", async () => {
  await using site = await openSite();
  site.provider.addStores = () => assert.fail("a store was created");
  await site.undo("ingest/t?state=1");
  site.provider.ingest().scan = () => assert.fail("the table was read");
  assert.equal(await site.expire(), 0);
});

for (const ids of ["1-5", "6-10"]) {
  Deno.test(`N40 a file is not imported twice after its rows ${ids} were deleted`, async () => {
    await using site = await openSite();
    await site.imports(csvOf(10));
    await site.undo(`ingest/t/${ids}?_message_id=import`);
    assert.equal(site.rows("SELECT 1 FROM t").length, 5);
    await site.imports(csvOf(10));
    assert.equal(site.rows("SELECT 1 FROM t").length, 5);
  });
}

/** A run at `NOON` leaves this time out, because it lies in the future. */
const AHEAD = NOON + 30 * 24 * 3_600_000;

for (const isInterrupted of [false, true]) {
  Deno.test(`N45 a repeat stops for lines that were left out, interrupted: ${isInterrupted}`, async () => {
    await using site = await openSite();
    const text = csvOf(1_001).replace("\n", `\na,1,${AHEAD},x\na,,${NOON},\n`);
    const makeRoom = site.fullAt(isInterrupted ? 1_000 : Infinity);
    const first = site.imports(text, undefined, NOON);
    await (isInterrupted ? assert.rejects(first, /full/) : first);
    makeRoom();
    const { message } = await site.imports(text).catch((error) => error);
    assert.match(message, /left out 1 of its first \d+ lines.*still missing/);
    assert.equal(site.rows("SELECT 1 FROM t").length, isInterrupted ? 1_000 : 1_001);
    await site.undo(message);
    assert.match(await site.imports(text), /Imported 1002 rows/);
    assert.match(await site.imports(text), /Imported 0 rows[^]*Bad lines, left out: 1\./);
  });
}

Deno.test("N45 a file whose rows were all duplicates can be taken back too", async () => {
  await using site = await openSite(ROUTE.replace("table: t,", "table: t, unique: [state],"));
  const text = csvOf(1).replace("\n", `\na,2,${AHEAD},x\n`);
  await site.imports(csvOf(1));
  await site.imports(text, undefined, NOON);
  await site.undo((await site.imports(text).catch((error) => error)).message);
  assert.match(await site.imports(text), /Imported 1 row /);
  assert.equal(site.rows("SELECT 1 FROM t").length, 2);
});

Deno.test("N45 another --topic stores nothing before it stops for missing lines", async () => {
  await using site = await openSite();
  const text = `time,state,entity_id,topic\n${`${NOON},2,b,\n`.repeat(1_001)}` +
    `${AHEAD},1,a,ha/a\n${NOON},1,a,ha/a\n`;
  await site.imports(text, {}, NOON);
  await assert.rejects(site.imports(text), /left out 1 of/);
  assert.equal(site.rows("SELECT 1 FROM t").length, 1);
});

Deno.test("N44 an ambiguous number in the last line stops the import before its first row", async () => {
  await using site = await openSite();
  await assert.rejects(
    site.imports(`${csvOf(4_000)}a,"1,230",${NOON},x\n`),
    /line 4002: .*--decimal/,
  );
  assert.deepEqual(site.rows("SELECT 1 FROM t"), []);
});

Deno.test("a resumed import names a line that repeats a row of its first run", async () => {
  await using site = await openSite();
  const rows = Array.from({ length: 1_001 }, (_, n) => `a,1,${NOON + n % 1_000},x\n`);
  const makeRoom = site.fullAt(1_000);
  await assert.rejects(site.imports(HEADER + rows.join("")), /full/);
  makeRoom();
  assert.match(
    await site.imports(HEADER + rows.join("")),
    /earlier one: 1 or more, such as line 1002/,
  );
});

Deno.test("N43 N44 an import that began without its doubts resumes, and warns of them", async () => {
  await using site = await openSite();
  const text = `date;state;run;version\n${"2025-07-01;1,230;0:15;2.1\n".repeat(1_001)}`;
  const flags = { topic: "ha/a", timeZone: "UTC" };
  await assert.rejects(site.imports(text, flags), /its dates repeat/);
  assert.deepEqual(site.rows("SELECT 1 FROM t"), []);
  const makeRoom = site.fullAt(1_000);
  const answers = { timeColumn: "date", clockColumn: "midnight", decimal: "comma" };
  await assert.rejects(site.imports(text, { ...flags, ...answers }), /full/);
  makeRoom();
  await assert.rejects(site.imports(text, flags), /its dates repeat/);

  // A stored note may say that the same rows were read without those flags.
  const notes = await NoteStore.open(site.provider, IMPORT_PASSES);
  const key = `t/${await site.fileOf(text).hash(() => {})}`;
  const [pass] = (await notes.read(key))!;
  const older = { ...pass, read: { ...pass.read, flags: "--time-zone UTC" } };
  await storeRows(site.provider, [noteRow(notes.values, key, [older])]);
  assert.match(await site.imports(text, flags), /Imported 1 row[^]*dates repeat[^]*--decimal/);
  assert.match(await site.imports(text, flags), /Imported 0 rows[^]*dates repeat/);
  assert.equal(site.rows("SELECT 1 FROM t WHERE state = 1.23").length, 1_001);
});
