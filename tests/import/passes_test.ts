/** Repeats, expiry and undo of imports, on a real database in this process. */
import assert from "node:assert/strict";
import { ImportFile } from "../../src/import/file.ts";
import { TableImport } from "../../src/import/import.ts";
import { ImportReport } from "../../src/import/report.ts";
import { IngestMaintenance } from "../../src/ingest/maintenance/maintenance.ts";
import { KeptRollup } from "../../src/ingest/rollups/rollup.ts";
import { readDeletion } from "../../src/operations/tables/parameters.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { noteRow, storeRows } from "../../src/storage/notes.ts";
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

async function openSite() {
  const ingest = accepted(load(`${LEAST}ingest: {routes: [${ROUTE}]}`)).ingest!;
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
    async imports(text: string, flags: object = { topic: TOPIC }) {
      const report = new ImportReport(table, ["ha/+"], Date.now(), () => {}, () => {});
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

Deno.test("N40 a file that 0.3.0 imported gets its short lines once, and all after an undo", async () => {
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
