/**
 * Follows each field of `message_fields.ts` through the places that write the fields out. The later
 * tests rest on the earlier ones, so mend the first failure first. Paths are below `src/storage`.
 */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { recordJson } from "../../../src/http/records/record_json.ts";
import { readRecordLine } from "../../../src/import/records/line.ts";
import { systemClock } from "../../../src/platform/time/clock.ts";
import {
  columnNames,
  COMMON_FIELDS,
  fieldsOfTable,
  fieldsToRead,
  messageCells,
  RECORD_FIELDS,
} from "../../../src/storage/database/columns/message_fields.ts";
import { messageColumns } from "../../../src/storage/database/columns/message_sql.ts";
import {
  boundCells,
  Packer,
  packRows,
  Unpacker,
  unpackRecords,
} from "../../../src/storage/database/requests/packing.ts";
import { snapshotsToSqlite } from "../../../src/storage/migrate/snapshots_to_sqlite.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { type Message, newMessage } from "../../../src/storage/record.ts";
import { ByteReader } from "../../../src/storage/snapshot/encoding/byte_reader.ts";
import { ByteWriter } from "../../../src/storage/snapshot/encoding/byte_writer.ts";
import { decodeRecord, SMALLEST } from "../../../src/storage/snapshot/encoding/decode_record.ts";
import { encodeRecord } from "../../../src/storage/snapshot/encoding/encode.ts";
import { FORMAT_VERSION } from "../../../src/storage/snapshot/encoding/format.ts";
import { PackedRecords } from "../../../src/storage/snapshot/encoding/packed_records.ts";
import { packedChecksum, rowChecksum } from "../../../src/storage/sqlite/checksums/checksum.ts";
import {
  failedMessages,
  insertWithChecksum,
} from "../../../src/storage/sqlite/checksums/tables.ts";
import {
  createOldestTables,
  createSchema,
  schemaVersion,
  upgradeSchema,
} from "../../../src/storage/sqlite/workers/schema/schema.ts";
import { RecordInserts } from "../../../src/storage/sqlite/workers/writes/record_inserts.ts";
import { openDatabase } from "../../support/database.ts";
import { check } from "../check/support.ts";
import { memory } from "../conformance/memory_subject.ts";
import { STORES } from "../conformance/subject.ts";
import { RecordedReport, STAMP } from "../migrate/support.ts";
import { salvaged, stored } from "../salvage/support.ts";
import { inTempDir, withProvider } from "../sqlite/support/provider.ts";
import { assertHasColumns, assertKept, samples, valueOf } from "./samples.ts";
import {
  assertErases,
  assertExports,
  assertFileFilled,
  assertFilled,
  exported,
  fill,
  TABLES,
} from "./stores.ts";
import { columnsOfTable } from "../../../src/storage/sqlite/workers/schema/upgrade.ts";

const SAMPLES = samples();

/** These mean something only to the broker that stored them, so a line of an export omits them. */
const NOT_EXPORTED = ["bridge", "clientId", "groupCopy", "onlyFor"];

/** The number of a message's fields, by the snapshot format. Never change a released entry. */
const FIELDS_OF_FORMAT = { 25: 12 };

const RELEASE = "schema-22-391b364c";

function packed(message: Message): Unpacker {
  const packer = new Packer();
  packer.add(message, 0, 0, 0, 0, 0n);
  const row = new Unpacker(packer.finish());
  row.next();
  return row;
}

function encoded(message: Message): Uint8Array {
  const out = new ByteWriter();
  encodeRecord(out, { offset: 1, message });
  return out.written();
}

function emptyDatabase(): DatabaseSync {
  const database = new DatabaseSync(":memory:");
  createSchema(database, "test", 0n);
  return database;
}

/** Stores the samples with nothing but derived SQL. */
function databaseOfSamples(): DatabaseSync {
  const database = emptyDatabase();
  const columns = ["channel", "offset", ...columnNames(RECORD_FIELDS)];
  const insert = database.prepare(`INSERT ${insertWithChecksum(database, "records", columns)}`);
  SAMPLES.forEach((message, i) =>
    insert.run("log", i + 1, ...messageCells(RECORD_FIELDS, message))
  );
  return database;
}

function rowsIn(database: DatabaseSync) {
  const select = database.prepare(
    `SELECT offset, ${messageColumns(RECORD_FIELDS)}, checksum FROM records ORDER BY 1`,
  );
  select.setReturnArrays(true);
  return select.all();
}

function messagesIn(database: DatabaseSync): Message[] {
  return unpackRecords(packRows(rowsIn(database))).map(({ message }) => message);
}

Deno.test("newMessage and the packing between threads keep every field", () => {
  assertKept("newMessage of record.ts", SAMPLES.map(newMessage), SAMPLES);
  const rows = SAMPLES.map(packed);
  assertKept("Packer or Unpacker of packing.ts", rows.map((row) => row.message()), SAMPLES);
  for (const [i, row] of rows.entries()) {
    assert.equal(row.kind, 0, "a flag reaches beyond USER_FLAGS_SHIFT of packing.ts");
    const [topic, ...content] = messageCells(COMMON_FIELDS, SAMPLES[i]);
    assert.deepEqual(
      boundCells(row, 7, 8, 9, "channel"),
      [...content, 7, 8, 9, "channel", topic],
      "boundCells of packing.ts differs from COMMON_FIELDS",
    );
  }
});

Deno.test("a snapshot's record keeps every field", () => {
  for (
    const [way, empty] of [
      ["a plain", newMessage({})],
      ["a full", newMessage({ headers: [["a", "b"]] })],
    ]
  ) {
    for (const field of RECORD_FIELDS) {
      assert.notDeepEqual(
        encoded({ ...empty, [field.name]: valueOf(field) }),
        encoded(empty),
        `snapshot/encoding/encode.ts does not write ${field.name} of ${way} message`,
      );
    }
  }
  const decoded = SAMPLES.map((message) => decodeRecord(new ByteReader(encoded(message))).message);
  assertKept("snapshot/encoding/decode_record.ts", decoded, SAMPLES);
  assert.ok(SMALLEST.record <= encoded(newMessage({})).length, "SMALLEST.record is too large");
  for (const message of SAMPLES) {
    const listOfOne = new ByteReader(Uint8Array.of(1, 0, 0, 0, ...encoded(message)));
    PackedRecords.read(listOfOne);
    assert.equal(
      listOfOne.left,
      0,
      "PlainScan of snapshot/encoding/packed_records.ts misses a field",
    );
  }
  assert.equal(
    FIELDS_OF_FORMAT[FORMAT_VERSION],
    RECORD_FIELDS.length,
    "a new field needs a new format in snapshot/encoding/format.ts, and that an entry in FIELDS_OF_FORMAT",
  );
});

Deno.test("SQLite has a column for every field", () => {
  using database = emptyDatabase();
  for (const table of TABLES) {
    const columns = columnsOfTable(database, table);
    assertHasColumns("sqlite/workers/schema/schema_steps.ts", table, columns);
  }
});

Deno.test("SQLite's selected and inserted rows keep every field", () => {
  using derived = databaseOfSamples();
  assertKept("packRows of packing.ts", messagesIn(derived), SAMPLES);
  using database = emptyDatabase();
  const inserts = new RecordInserts(database);
  SAMPLES.forEach((message, i) => inserts.add("log", i + 1, packed(message), 0));
  inserts.flush();
  assertKept("sqlite/workers/writes/record_inserts.ts", messagesIn(database), SAMPLES);
});

Deno.test("the checksum covers the fields that are marked for it, and writers and readers agree", () => {
  const sumOf = (message, offset = 1) => packedChecksum("log", offset, packed(message), true);
  for (const field of RECORD_FIELDS) {
    assert.equal(
      sumOf(newMessage({ [field.name]: valueOf(field) })) !== sumOf(newMessage({})),
      field.inChecksum === true,
      `sqlite/checksums/checksum.ts differs from inChecksum of ${field.name}`,
    );
  }
  using database = databaseOfSamples();
  for (const [i, row] of rowsIn(database).entries()) {
    const sum = sumOf(SAMPLES[i], i + 1);
    const wrong = `of checksum.ts differs from packedChecksum for ${
      RECORD_FIELDS[i]?.name ?? "all"
    }`;
    assert.equal(row.at(-1), sum, `messageChecksum ${wrong}`);
    assert.equal(rowChecksum("log", row, SAMPLES[i].payload), sum, `rowChecksum ${wrong}`);
  }
});

Deno.test("the memory provider and its snapshots keep every field", async () => {
  await using opened = await memory.open();
  await fill(opened.provider);
  await assertFilled("memory", opened.provider);
  await assertErases("memory (logs/erased.ts)", opened.provider);
  await opened.restart();
  await assertFilled("a loaded snapshot", opened.provider);
});

Deno.test("SQLite, its migrations, its salvage and its check have every field", () =>
  inTempDir(async (path, directory) => {
    await withProvider(path, STORES, async ({ provider }) => {
      await fill(provider);
      await assertFilled("SQLite", provider);
      await assertErases("SQLite", provider);
    }, { readConnections: 0 });
    await assertExports("SQLite", path);

    const report = new RecordedReport();
    await sqliteToSnapshots(path, `${directory}/snapshots`, STAMP, report);
    await snapshotsToSqlite(`${directory}/snapshots`, `${directory}/back.db`, STAMP, report);
    assert.deepEqual(report.failures, []);
    await assertExports("a migration to snapshots", `${directory}/snapshots`);
    await assertFileFilled("a migration to snapshots and back", `${directory}/back.db`);

    await salvaged({ damaged: path, database: `${directory}/salvaged.db` });
    await assertFileFilled("a salvage", `${directory}/salvaged.db`);

    using database = openDatabase(path);
    for (const table of TABLES) {
      for (const { column, type } of fieldsOfTable(table).filter((field) => field.inChecksum)) {
        const garbled = { bytes: "x'09'", flag: `1 - ${column}` }[type] ?? "'garbled'";
        database.exec(`BEGIN; UPDATE ${table} SET ${column} = ${garbled} WHERE rowid = 1`);
        const failed = Array.from(failedMessages(database), (message) => message.table);
        assert.deepEqual(failed, [table], `sqlite/checksums/tables.ts misses ${table}.${column}`);
        database.exec("ROLLBACK");
      }
    }
  }));

Deno.test("a line of an export carries every field that is not the broker's own", () => {
  const imported = SAMPLES.map((message) => {
    const line = readRecordLine([...recordJson({ offset: 1, message }, systemClock)].join(""));
    return line.message ?? assert.fail(`src/import/records/line.ts refuses a line: ${line}`);
  });
  const place =
    "src/broker/channels/record_fields.ts or src/import/records/line.ts (see NOT_EXPORTED)";
  assertKept(
    place,
    imported,
    SAMPLES,
    RECORD_FIELDS.filter(({ name }) => !NOT_EXPORTED.includes(name)),
  );
});

Deno.test("a field is marked addedByUpgrade if the first schema lacks it, and only then may be absent", () => {
  using database = new DatabaseSync(":memory:");
  createOldestTables(database);
  const oldest = columnsOfTable(database, "records");
  for (const { name, column, addedByUpgrade = false } of RECORD_FIELDS) {
    assert.equal(addedByUpgrade, !oldest.includes(column), `addedByUpgrade of ${name} is wrong`);
  }
  const [first, added] = [{ column: "first" }, { column: "added", addedByUpgrade: true }];
  assert.deepEqual(fieldsToRead([first, added], []), [first]);
  assert.deepEqual(fieldsToRead([first, added], ["added"]), [first, added]);
});

Deno.test("a check, an export, a migration and a salvage read a file without the newer columns", async () => {
  using site = stored("stopped", RELEASE);
  assert.deepEqual((await check(site.damaged)).findings, []);
  const events = await exported(site.damaged, "events");
  assert.notDeepEqual(events, []);
  const report = new RecordedReport();
  await sqliteToSnapshots(site.damaged, `${site.directory}/moved`, STAMP, report);
  assert.deepEqual(report.failures, []);
  await salvaged(site);
  assertKept("the salvage of an older file", await exported(site.database, "events"), events);
});

// With the same columns in another order, a start and a salvage would take a definition for garbled.
Deno.test("an upgraded file has its columns in the order of a new one", () => {
  using site = stored("stopped", RELEASE);
  using upgraded = openDatabase(site.damaged);
  upgradeSchema(upgraded, schemaVersion(upgraded), undefined);
  using fresh = emptyDatabase();
  for (const table of TABLES) {
    const select = `SELECT sql FROM sqlite_schema WHERE name = '${table}'`;
    assert.equal(
      upgraded.prepare(select).get().sql,
      fresh.prepare(select).get().sql,
      `sqlite/workers/schema/schema.ts must add the checksums of ${table} before a newer column`,
    );
  }
});
