import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../every_test_runs.sh", import.meta.url));

/** What the check says of a tree whose targets run `run` test files, and that has `others` beside them. */
async function checked(others: string[], run = 1): Promise<[code: number, said: string]> {
  const files = Array.from({ length: run }, (_, number) => `tests/a${number}_test.ts`);
  const cwd = Deno.makeTempDirSync();
  try {
    for (const folder of ["bench", "packaging", "src", "tests"]) Deno.mkdirSync(`${cwd}/${folder}`);
    const targets = "test-executable release-files test-built test-systemd";
    const makefile = `${targets}:\n\tdeno test ${files.join(" ")}\n`;
    Deno.writeTextFileSync(`${cwd}/Makefile`, makefile);
    for (const file of [...files, ...others]) {
      Deno.writeTextFileSync(`${cwd}/${file}`, 'Deno.test("x", () => {});\n');
    }
    const { code, stderr } = await new Deno.Command(SCRIPT, { cwd }).output();
    return [code, new TextDecoder().decode(stderr).trim()];
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
}

Deno.test("make check names a test file that no target runs", async () => {
  assert.deepEqual(await checked([]), [0, ""]);
  assert.deepEqual(await checked(["src/b_test.ts"]), [
    1,
    "src/b_test.ts is run by no target of the Makefile",
  ]);
  assert.deepEqual(await checked(["tests/c.ts"]), [
    1,
    "tests/c.ts declares tests that nothing runs; call it *_test.ts",
  ]);
});

Deno.test("make check holds the nightly list to 130 files", async () => {
  assert.deepEqual(await checked([], 130), [0, ""]);
  assert.deepEqual(await checked([], 131), [
    1,
    "tests/release_tests.txt names 131 files, more than 130; move the quickest to CI",
  ]);
});
