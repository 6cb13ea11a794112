import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

const RUNNER = fileURLToPath(new URL("../side_by_side.ts", import.meta.url));

Deno.test("the test runner prints a line a file, failures in full, and one total", async () => {
  const cwd = Deno.makeTempDirSync();
  try {
    const files = {
      "good_test.ts": 'Deno.test("a", () => console.log("noise")); Deno.test("b", () => {});',
      "bad_test.ts": 'Deno.test("c", () => {}); Deno.test("d", () => { throw Error("why"); });',
      "broken_test.ts": 'import "./missing.ts";',
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${cwd}/${name}`, text);
    }
    const { code, stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-config", RUNNER, "test", "--no-check", ...Object.keys(files)],
      cwd,
      env: { SAGUIN_VERBOSE: "0" },
    }).output();
    const printed = new TextDecoder().decode(stdout);
    assert.equal(code, 1);
    assert.match(printed, /^ok +2 passed +\d+ s, +\d+\.\d s busy {2}good_test\.ts$/m);
    assert.doesNotMatch(printed, /noise/);
    assert.match(printed, /Error: why[^]*FAILED: bad_test\.ts/);
    assert.match(printed, /missing\.ts[^]*FAILED: broken_test\.ts/);
    assert.equal(printed.match(/^(ok|FAILED) \| /gm)?.length, 1);
    assert.match(printed, /\nFAILED \| 3 passed \| 2 failed \(3 runs, \d+ s, \d+ s busy\)\n$/);
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
});
