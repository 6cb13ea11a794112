import assert from "node:assert/strict";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";

const RUNNER = fileURLToPath(new URL("../side_by_side.ts", import.meta.url));

const FILES = {
  "good_test.ts": 'Deno.test("a", () => console.log("noise")); Deno.test("b", () => {});',
  "bad_test.ts": 'Deno.test("c", () => {}); Deno.test("d", () => { throw Error("why"); });',
  "broken_test.ts": 'import "./missing.ts";',
  "tests/a/one_test.ts": 'Deno.test("e", () => {});',
  "tests/a/below/two_test.ts": 'Deno.test("f", () => {});',
  "tests/a/support/helper.ts": 'throw Error("no test");',
};

async function run(...paths: string[]) {
  const cwd = Deno.makeTempDirSync();
  try {
    for (const [name, text] of Object.entries(FILES)) {
      Deno.mkdirSync(dirname(`${cwd}/${name}`), { recursive: true });
      Deno.writeTextFileSync(`${cwd}/${name}`, text);
    }
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-config", RUNNER, "test", "--no-check", ...paths],
      cwd,
      env: { SAGUIN_VERBOSE: "0" },
    }).output();
    const [printed, error] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    return { code, printed, error };
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
}

Deno.test("the test runner prints a line a file, failures in full, and one total", async () => {
  const { code, printed } = await run("good_test.ts", "bad_test.ts", "broken_test.ts");
  assert.equal(code, 1);
  assert.match(printed, /^\d\/3 ok +2 passed +\d+ s {2}good_test\.ts$/m);
  assert.deepEqual(printed.match(/^\d\/\d/gm), ["1/3", "2/3", "3/3"]);
  assert.doesNotMatch(printed, /noise/);
  assert.match(printed, /Error: why[^]*FAILED: bad_test\.ts/);
  assert.match(printed, /missing\.ts[^]*FAILED: broken_test\.ts/);
  assert.equal(printed.match(/^(ok|FAILED) \| /gm)?.length, 1);
  assert.match(printed, /\nFAILED \| 3 passed \| 2 failed \(3 runs, \d+ s, \d+ s busy\)\n$/);
});

Deno.test("the test runner runs each test file below a folder once", async () => {
  const { code, printed } = await run("./tests/a/", "tests/a/one_test.ts");
  assert.equal(code, 0);
  assert.match(printed, /^1\/1 ok .* tests\/a\/below\/two_test\.ts \+1\nok \| 2 passed/);
});

Deno.test("the test runner names a wrong path in one line, and runs nothing", async () => {
  for (const path of ["tests/b", "gone_test.ts", "tests/a/support"]) {
    const { code, printed, error } = await run("good_test.ts", path);
    assert.deepEqual([code, printed], [2, ""]);
    assert.match(error, new RegExp(`^.*${path}.*; name test files or folders.*\n$`));
  }
});
