import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { openDatabase } from "../../../src/storage/sqlite/file/open_database.ts";

const LINKS = {
  "data": "disk",
  "chain": "data",
  "file.db": "data/old.db",
  "dangling.db": "chain/later.db",
  "disk/inner/up.db": "../above.db",
  "deep": "disk/inner",
  "unplugged": "nowhere",
  "loop": "loop",
};

function linkedFolder() {
  const path = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "$& " }));
  Deno.mkdirSync(`${path}/disk/inner`, { recursive: true });
  Deno.writeTextFileSync(`${path}/disk/old.db`, "");
  for (const [name, target] of Object.entries(LINKS)) Deno.symlinkSync(target, `${path}/${name}`);
  return { path, [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }) };
}

/** Returns the files that `paths` open. Relative paths need a process with another directory. */
function locations(folder, paths) {
  const source = import.meta.resolve("../../../src/storage/sqlite/file/open_database.ts");
  const input = `import { openDatabase } from "${source}";
    for (const path of Deno.args) console.log(openDatabase(path).location());`;
  const args = ["run", "--no-config", "--allow-read", "--allow-write", "-", ...paths];
  const options = { input, cwd: folder.path, stdio: "pipe", encoding: "utf8" };
  return execFileSync(Deno.execPath(), args, options).trim().split("\n");
}

Deno.test("a database opens behind links, although the runtime refuses them", () => {
  using folder = linkedFolder();
  const opened = {
    "data/old.db": "disk/old.db",
    [`${folder.path}/chain/new.db`]: "disk/new.db",
    "file.db": "disk/old.db",
    "dangling.db": "disk/later.db",
    "deep/up.db": "disk/above.db",
    "deep/../beside.db": "beside.db",
    "file:a.db?mode=ro": "file:a.db?mode=ro",
  };
  assert.deepEqual(
    locations(folder, Object.keys(opened)),
    Object.values(opened).map((path) => `${folder.path}/${path}`),
  );
});

Deno.test("a failure to open names the path as it was given, and not where its links lead", () => {
  using folder = linkedFolder();
  for (const name of ["data/missing.db", "dangling.db", "unplugged/a.db", "loop"]) {
    const path = `${folder.path}/${name}`;
    const message = `unable to open database file: ${path}`;
    assert.throws(() => openDatabase(path, { readOnly: true }), { message });
  }
});
