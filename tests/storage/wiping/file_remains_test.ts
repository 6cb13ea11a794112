import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import {
  BrokenFreeList,
  FileRemains,
  FIRST_WIPED_PAGE,
  wipeClosedFile,
} from "../../../src/storage/sqlite/wiping/file_remains.ts";
import { Wiper } from "../../../src/storage/sqlite/wiping/wiper.ts";
import type { DiskSpace } from "../../../src/storage/sqlite/workers/space/disk_space.ts";
import { filesWith } from "./markers.ts";

const DEVICES = 8;

function temporaryDatabase(): { path: string } & Disposable {
  const folder = Deno.makeTempDirSync();
  return {
    path: `${folder}/wiped.db`,
    [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }),
  };
}

function open(path: string, pragmas = ""): DatabaseSync {
  const database = new DatabaseSync(path);
  database.exec(`PRAGMA synchronous=0; ${pragmas}; PRAGMA journal_mode=MEMORY`);
  return database;
}

/** Takes all the steps of a running broker's wipe. */
function wipeOpenFile(path: string): void {
  const database = new DatabaseSync(path);
  database.exec("PRAGMA synchronous=0; PRAGMA journal_mode=WAL");
  const mergeLog = () => database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()!.busy === 0;
  const wiper = new Wiper(database, path, { mergeLog } as unknown as DiskSpace);
  try {
    while (wiper.step() !== "done");
  } finally {
    database.close();
    wiper.close();
  }
}

function contentsOf(path: string): unknown {
  using database = open(path);
  const all = (sql: string) => database.prepare(sql).all();
  assert.equal(all("PRAGMA integrity_check")[0].integrity_check, "ok");
  return [all("SELECT rowid, * FROM readings"), all("SELECT * FROM states")];
}

const history = fc.record({
  pageSize: fc.constantFrom(512, 4096, 65536),
  secureDelete: fc.constantFrom("0", "FAST"),
  autoVacuum: fc.constantFrom(0, 0, 2),
  steps: fc.array(
    fc.record({
      device: fc.nat(DEVICES - 1),
      key: fc.nat(40),
      repeats: fc.oneof(fc.nat(8), fc.nat(150), fc.nat(1_500)),
      trims: fc.nat(60).map((n) => n === 1),
    }),
    { minLength: 300, maxLength: 600 },
  ),
});

Deno.test("a wipe leaves no byte of deleted rows, and changes no other row", () => {
  fc.assert(
    fc.property(history, ({ pageSize, secureDelete, autoVacuum, steps }) => {
      using place = temporaryDatabase();
      {
        using database = open(
          place.path,
          `PRAGMA page_size=${pageSize}; PRAGMA auto_vacuum=${autoVacuum};
          PRAGMA secure_delete=${secureDelete}`,
        );
        database.exec(`BEGIN; CREATE TABLE readings (device TEXT, doc TEXT);
          CREATE INDEX by_doc ON readings (device, doc);
          CREATE TABLE states (key TEXT PRIMARY KEY, doc TEXT) WITHOUT ROWID`);
        const insert = database.prepare("INSERT INTO readings VALUES (?, ?)");
        const set = database.prepare("REPLACE INTO states VALUES (?, ?)");
        const trim = database.prepare("DELETE FROM readings WHERE rowid % 5 = ?");
        for (const { device, key, repeats, trims } of steps) {
          const name = `device-${device}-`;
          insert.run(name, name.repeat(repeats));
          set.run(name + key, name.repeat(repeats));
          if (trims) trim.run(key % 5);
        }
        database.exec(`DELETE FROM readings WHERE device < 'device-4';
          DELETE FROM states WHERE key < 'device-4'; COMMIT`);
      }
      const before = contentsOf(place.path);
      const unwiped = Deno.readFileSync(place.path);
      for (const wipe of [wipeClosedFile, wipeOpenFile]) {
        Deno.writeFileSync(place.path, unwiped);
        wipe(place.path);
        assert.deepEqual(contentsOf(place.path), before);
        for (const n of [0, 1, 2, 3]) assert.deepEqual(filesWith(place.path, `device-${n}-`), []);
      }
    }),
    { seed: 4711, numRuns: 12, endOnFailure: true },
  );
});

function withFreePages(path: string): Uint8Array {
  using database = open(path, "PRAGMA page_size=512");
  database.exec(`CREATE TABLE readings (doc TEXT);
    INSERT INTO readings VALUES ('first'), ('second'), (printf('%5000s', 'gone')), ('third');
    DELETE FROM readings WHERE length(doc) > 10`);
  return Deno.readFileSync(path);
}

Deno.test("a wipe takes no cell from a page whose header is garbled", () => {
  using place = temporaryDatabase();
  const sound = withFreePages(place.path);
  for (let bit = 0; bit < 8 * 14; bit++) {
    const garbled = sound.slice();
    garbled[512 + (bit >> 3)] ^= 1 << (bit & 7);
    Deno.writeFileSync(place.path, garbled);
    wipeClosedFile(place.path);
    for (const doc of ["first", "second", "third"]) {
      assert.deepEqual(filesWith(place.path, doc), [place.path], `bit ${bit}`);
    }
  }
});

Deno.test("a wipe writes nothing if the list of free pages does not add up", () => {
  using place = temporaryDatabase();
  const garbled = withFreePages(place.path);
  garbled[39]++;
  Deno.writeFileSync(place.path, garbled);
  assert.throws(() => wipeClosedFile(place.path), BrokenFreeList);
  assert.deepEqual(Deno.readFileSync(place.path), garbled);
});

for (
  const [kind, which] of Object.entries({
    "a first leaf": "name = 'kept' AND path = '/000/'",
    "a last leaf": "name = 'kept' AND pagetype = 'leaf' ORDER BY path DESC",
    "a first overflow page": "name = 'kept' AND path LIKE '%+000000'",
    "a later overflow page": "name = 'kept' AND path LIKE '%+000001'",
    "a root": "name = 'kept' AND path = '/'",
    "a page of the schema": "name = 'sqlite_schema' AND pageno > 1",
  })
) {
  Deno.test(`a wipe writes nothing if the list of free pages names ${kind} that is in use`, () => {
    using place = temporaryDatabase();
    let used: number;
    {
      using database = open(place.path, "PRAGMA page_size=512");
      database.exec(`CREATE TABLE kept (doc TEXT /* ${"long ".repeat(200)} */);
        INSERT INTO kept SELECT printf('%1400s', value) FROM json_each('[1, 2, 3, 4]')`);
      used = Number(database.prepare(`SELECT pageno FROM dbstat WHERE ${which}`).get()!.pageno);
    }
    const garbled = withFreePages(place.path);
    const view = new DataView(garbled.buffer);
    const firstLeafOfTrunk = 512 * (view.getUint32(32) - 1) + 8;
    view.setUint32(firstLeafOfTrunk, used);
    Deno.writeFileSync(place.path, garbled);
    assert.throws(() => wipeOpenFile(place.path), BrokenFreeList);
    assert.deepEqual(Deno.readFileSync(place.path).subarray(512), garbled.subarray(512));
  });
}

Deno.test("a search ends although the file has shrunk meanwhile", () => {
  using place = temporaryDatabase();
  open(place.path, "PRAGMA page_size=512; PRAGMA auto_vacuum=2").close();
  withFreePages(place.path);
  using file = Deno.openSync(place.path);
  const remains = new FileRemains(file);
  {
    using database = open(place.path);
    database.exec("PRAGMA incremental_vacuum");
  }
  assert.ok(file.statSync().size < remains.pages * remains.pageSize);
  for (let next = FIRST_WIPED_PAGE; next <= remains.pages;) next = remains.search(next, []);
});
