import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../every_test_runs.sh", import.meta.url));

/** What the check says of a tree whose targets run one test file, and that has `others` beside it. */
async function checked(...others: string[]): Promise<[code: number, said: string]> {
  const cwd = Deno.makeTempDirSync();
  try {
    for (const folder of ["bench", "packaging", "src", "tests"]) Deno.mkdirSync(`${cwd}/${folder}`);
    const makefile =
      "test-executable release-files test-built test-systemd:\n\tdeno test tests/a_test.ts\n";
    Deno.writeTextFileSync(`${cwd}/Makefile`, makefile);
    for (const file of ["tests/a_test.ts", ...others]) {
      Deno.writeTextFileSync(`${cwd}/${file}`, 'Deno.test("x", () => {});\n');
    }
    const { code, stderr } = await new Deno.Command(SCRIPT, { cwd }).output();
    return [code, new TextDecoder().decode(stderr).trim()];
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
}

Deno.test("make check names a test file that no target runs", async () => {
  assert.deepEqual(await checked(), [0, ""]);
  assert.deepEqual(await checked("src/b_test.ts"), [
    1,
    "src/b_test.ts is run by no target of the Makefile",
  ]);
  assert.deepEqual(await checked("tests/c.ts"), [
    1,
    "tests/c.ts declares tests that nothing runs; call it *_test.ts",
  ]);
});
