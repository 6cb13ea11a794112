import assert from "node:assert/strict";
import { cpSync, readdirSync } from "node:fs";
import * as fc from "fast-check";
import { expendable } from "../../../src/storage/backup/rotation.ts";
import { makeNext } from "../../../src/storage/backup/scheduled.ts";
import {
  manifestOf,
  readSiteFiles,
  writeSiteFiles,
} from "../../../src/storage/backup/site_files.ts";
import { openDatabase } from "../../support/database.ts";

const FILES = ["/a/key", "/b/KEY"].map((path) => ({
  role: "include",
  path,
  bytes: new TextEncoder().encode(path),
}));

/** A folder with `backup_keep: 1`, on a board whose clock always shows the same time. */
class Folder {
  path = Deno.makeTempDirSync();

  backUp(createdAt = 1, more = {}) {
    const target = {
      provider: "disk",
      directory: this.path,
      keep: 1,
      time: 0,
      files: FILES,
      ...more,
    };
    return makeNext(`${this.path}/live`, target, (file) => {
      using database = openDatabase(file);
      database.exec(`PRAGMA synchronous=OFF; CREATE TABLE meta AS SELECT ${createdAt} created_at`);
      return { file };
    }, () => {});
  }

  get numbers() {
    return readdirSync(this.path).sort().join(" ").replace(/disk-0*|-\w+Z/g, "");
  }

  [Symbol.dispose]() {
    Deno.removeSync(this.path, { recursive: true });
  }
}

/** Calls `before` ahead of each change to a file or folder. */
function watchingSteps(before) {
  const undo = new DisposableStack();
  let isInside = false;
  for (
    const name of ["mkdirSync", "openSync", "renameSync", "removeSync", "writeSync", "syncSync"]
  ) {
    const owner = name in Deno.FsFile.prototype ? Deno.FsFile.prototype : Deno;
    const real = owner[name];
    undo.defer(() => owner[name] = real);
    owner[name] = function (...args) {
      if (!isInside) {
        isInside = true;
        try {
          before(name.replace(/Sync$/, ""));
        } finally {
          isInside = false;
        }
      }
      return real.apply(this, args);
    };
  }
  return undo;
}

Deno.test("a stop at any step leaves a whole backup, and the next one tidies up", async () => {
  using folder = new Folder();
  await folder.backUp();
  const [steps, states] = [[], []];
  {
    using _ = watchingSteps((step) => {
      steps.push(step);
      states.push(new Folder());
      cpSync(folder.path, states.at(-1).path, { recursive: true });
    });
    await folder.backUp();
  }
  // A power cut may undo whatever is not flushed.
  assert.match(
    steps.filter((step) => step !== "open").join(" "),
    /^mkdir (write sync ){3}sync rename sync remove sync remove$/,
  );
  for (using state of states) {
    assert.match(state.numbers, /(\d)\.db \1\.files( |$)/);
    for (const name of readdirSync(state.path).filter((name) => name.endsWith(".files"))) {
      assert.deepEqual(readSiteFiles(`${state.path}/${name}`), FILES);
    }
    await state.backUp();
    assert.equal(state.numbers, "3.db 3.files");
  }
});

Deno.test("files that fail cost neither the database nor the last files of any database", async () => {
  using folder = new Folder();
  await folder.backUp();
  for (const failing of ["mkdir", "write", "sync", "rename"]) {
    using _ = watchingSteps((step) => assert.notEqual(step, failing, "the disk fails"));
    assert.match((await folder.backUp()).filesError, /the disk fails/);
  }
  assert.equal(folder.numbers, "1.db 1.files 5.db");
  await folder.backUp(2);
  assert.equal(folder.numbers, "1.db 1.files 5.db 6.db 6.files");
  await folder.backUp(1);
  assert.equal(folder.numbers, "6.db 6.files 7.db 7.files");
  await folder.backUp(1, { files: undefined });
  assert.equal(folder.numbers, "6.db 6.files 8.db");
});

Deno.test("files without a database go once newer ones exist, and other folders stay", async () => {
  using folder = new Folder();
  for (const name of ["ca", "other-000001-19700101T000000Z.files"]) {
    Deno.mkdirSync(`${folder.path}/${name}`);
  }
  Deno.removeSync((await folder.backUp()).file);
  {
    using _ = watchingSteps((step) => assert.notEqual(step, "write"));
    await folder.backUp();
  }
  assert.equal(folder.numbers, "ca 1.files 2.db other-000001.files");
  await folder.backUp();
  assert.equal(folder.numbers, "ca 3.db 3.files other-000001.files");
});

Deno.test("files that cannot be read back do not replace the older ones", async () => {
  using folder = new Folder();
  const { file } = await folder.backUp();
  const copy = file.replace(/1(-\w+)\.db$/, "2$1.files.partial/1-key");
  using _ = watchingSteps((step) => step === "rename" && Deno.truncateSync(copy));
  assert.match((await folder.backUp()).filesError, /fails its checksum/);
  assert.equal(folder.numbers, "1.db 1.files 2.db");
});

Deno.test("the last backup with files is the last to make room", () => {
  const all = [1, 2, 3].map((sequence) => ({ sequence, database: "a", hasFiles: sequence === 1 }));
  assert.deepEqual(expendable(all, 1), [all[1], all[0]]);
});

Deno.test("the names of the copies are valid and distinct on FAT", () => {
  const name = fc.oneof(fc.string({ size: "large" }), fc.constantFrom("a", "A", "a.", "ü", "NUL"));
  const property = fc.property(fc.array(name), (names) => {
    const { files } = manifestOf(names.map((each) => ({ ...FILES[0], path: `/${each}` })));
    for (const { name } of files) assert.doesNotMatch(name, /[^!-~]|["*/:<>?\\|]|\.$|.{256}/);
    assert.equal(new Set(files.map(({ name }) => name.toLowerCase())).size, names.length);
  });
  fc.assert(property, { seed: 1 });
});

Deno.test("damaged files, links and names outside the folder are refused", () => {
  const edit = (from, to) => (path) =>
    Deno.writeTextFileSync(path, Deno.readTextFileSync(path).replace(from, to));
  const link = (path) => {
    Deno.renameSync(path, `${path}.real`);
    Deno.symlinkSync(`${path}.real`, path);
  };
  const cases = [
    ["/1-key", edit("a", "b"), /1-key fails its checksum/],
    ["/1-key", link, /1-key is no plain file/],
    ["", link, /is no folder/],
    ["/manifest.json", edit("1-key", "../set/1-key"), /is damaged/],
    ["/manifest.json", edit("/a/", "/c/"), /json fails its checksum/],
    ["/manifest.json", edit("]", ""), /is not JSON/],
    ["/manifest.json", edit("1", "2"), /needs a newer saguin/],
  ];
  for (const [name, spoil, error] of cases) {
    using folder = new Folder();
    writeSiteFiles(`${folder.path}/set`, FILES);
    spoil(`${folder.path}/set${name}`);
    assert.throws(() => readSiteFiles(`${folder.path}/set`), error);
  }
});
