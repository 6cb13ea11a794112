import assert from "node:assert/strict";
import * as fc from "fast-check";
import { backupName, backupsAmong } from "../../../src/storage/backup/names.ts";
import { examineBackups } from "../../../src/storage/backup/origins.ts";
import { expendable, rotate } from "../../../src/storage/backup/rotation.ts";
import { openDatabase } from "../../support/database.ts";

Deno.test("rotation keeps the last backups of the first, latest and largest other database", () => {
  const life = fc.record({ backups: fc.integer({ min: 1, max: 5 }), bytes: fc.nat(9) });
  const property = fc.property(
    fc.array(life, { minLength: 1 }),
    fc.integer({ min: 1, max: 4 }),
    (lives, keep) => {
      let [folder, sequence] = [[], 0];
      for (const [i, { backups, bytes }] of [...lives, { backups: keep, bytes: 0 }].entries()) {
        for (let n = 1; n <= backups; n++) {
          folder.push({ sequence: ++sequence, database: `${i}`, bytes, isLast: n === backups });
          const { removed } = rotate(folder, keep);
          folder = folder.filter((each) => !removed.includes(each));
        }
      }
      const spared = folder.slice(0, -keep);
      const most = (all) => Math.max(...all.map(({ bytes }) => bytes));
      assert.equal(spared.length, Math.min(3, lives.length));
      assert.ok(spared.every(({ isLast }) => isLast));
      assert.deepEqual([spared[0].database, spared.at(-1).database], ["0", `${lives.length - 1}`]);
      assert.equal(most(spared), most(lives));
    },
  );
  fc.assert(property, { seed: 1 });
});

/** Returns the numbers that stay beyond a `backup_keep` of 1. A number as a file is its `created_at`. */
function sparedOf(files: Record<number, bigint | string>): number[] {
  const folder = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
  for (const [number, kind] of Object.entries(files)) {
    // The clock runs backwards.
    const path = `${folder}/${backupName("disk", Number(number), 1e9 - 1e6 * Number(number))}`;
    if (kind === "empty") Deno.writeTextFileSync(path, "");
    else if (kind === "text") Deno.writeTextFileSync(path, "text".repeat(200));
    else if (kind === "unreadable") Deno.symlinkSync(path, path);
    else {
      using database = openDatabase(path);
      database.exec("PRAGMA synchronous=OFF; CREATE TABLE meta (created_at INTEGER)");
      if (kind === "cut") Deno.truncateSync(path, 2_000);
      else if (kind !== "salvaged") database.exec(`INSERT INTO meta VALUES (${kind})`);
    }
  }
  const names = () => Array.from(Deno.readDirSync(folder), ({ name }) => name);
  const { spared } = rotate(examineBackups(folder, backupsAmong(names(), "disk")), 1);
  assert.equal(names().length, Object.keys(files).length);
  return spared.map(({ sequence }) => sequence);
}

const [A, B] = [1_800_000_000_000_000_001n, 1_800_000_000_000_000_000n];

Deno.test("a nanosecond tells databases apart, and a restored one is the same", () => {
  assert.deepEqual(sparedOf({ 1: A, 2: A, 3: B, 4: B }), [2]);
  assert.deepEqual(sparedOf({ 1: A, 2: B, 3: B, 4: A }), [3]);
});

Deno.test("a salvage without meta continues the backup before it, but not a spared one", () => {
  assert.deepEqual(sparedOf({ 1: A, 2: "salvaged", 3: "salvaged" }), []);
  assert.deepEqual(sparedOf({ 1: A, 2: "salvaged", 3: B }), [2]);
  assert.deepEqual(sparedOf({ 1: A, 5: "salvaged", 6: "salvaged" }), [1]);
  assert.deepEqual(sparedOf({ 1: "salvaged", 5: "salvaged", 6: "salvaged" }), [1]);
});

Deno.test("files that are no database rotate, and a few that cannot be read stay", () => {
  assert.deepEqual(sparedOf({ 1: A, 2: "empty", 3: "text", 4: "cut", 5: B }), [1]);
  assert.deepEqual(sparedOf({ ...Array(6).fill("unreadable"), 6: B }), [0, 1, 2, 5]);
});

Deno.test("making room leaves backup_keep files, the last of each database and the unreadable", () => {
  const all = ["a", undefined, "b", "b", "b"]
    .map((database, sequence) => ({ sequence, database, error: database ? undefined : "EIO" }));
  assert.deepEqual(
    [1, 3, 4, 5, 6].map((keep) => expendable(all, keep).map(({ sequence }) => sequence)),
    [[2, 3], [2, 3], [2], [], []],
  );
});
