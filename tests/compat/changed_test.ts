import assert from "node:assert/strict";
import { keepBlackBoxTests } from "./black_box.ts";
import { changedStatements } from "./changed.ts";

const HELPERS = `export const start = () => Deno.env.get("SAGUIN_BIN");
export const manualText = () => read("rfcs/manual/plant.md");
`;
const RELEASED = `import { start } from "./helpers.ts";
const SIZE = 100;
const fill = () => start(SIZE);
Deno.test.beforeAll(() => prepare(1));
Deno.test("large", () => fill());
// A comment.
Deno.test("small", () => {
  start(1);
  check(2);
});
Deno.test("in this process", () => check(SIZE));
`;

/** Returns the names of the released tests that run. */
function running(today: string, released = RELEASED, withExceptions = released): string[] {
  const folder = Deno.makeTempDirSync();
  const path = `${folder}/a_test.ts`;
  try {
    Deno.writeTextFileSync(`${folder}/helpers.ts`, HELPERS);
    Deno.writeTextFileSync(path, withExceptions);
    const runs = keepBlackBoxTests(path, changedStatements(path, released, today));
    const tests = [...Deno.readTextFileSync(path).matchAll(/Deno\.test\("(.*?)"/g)];
    assert.equal(runs, tests.length > 0);
    return tests.map(([, name]) => name);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.test("other imports, other comments and additions make no released test run", () => {
  const today = RELEASED.replace("{ start }", "{\n  start,\n}").replace("A comment", "Another")
    .replace("  check(2);", "  check(2);\n  check(3);") + 'Deno.test("new", () => start());\n';
  assert.deepEqual(running(today), []);
});

Deno.test("a released test runs if it has lost a line, or if code that it uses has", () => {
  assert.deepEqual(running(RELEASED.replace("  check(2);\n", "")), ["small"]);
  assert.deepEqual(running(RELEASED.replace('test("small', 'test.ignore("small')), ["small"]);
  assert.deepEqual(running(RELEASED.replace("100", "10")), ["large"]);
});

Deno.test("all released tests of a file run if its hook has changed, or if it is gone", () => {
  assert.deepEqual(running(RELEASED.replace("prepare(1)", "prepare(2)")), ["large", "small"]);
  assert.deepEqual(running(""), ["large", "small"]);
});

Deno.test("an unchanged test runs if it reads the release's examples", () => {
  const direct = RELEASED.replace("start(SIZE)", 'start("fixtures/home-hub.yaml")');
  assert.deepEqual(running(direct, direct), ["large"]);
  const helped = RELEASED.replace("{ start", "{ manualText as text, start")
    .replace("start(1)", "start(text())");
  assert.deepEqual(running(helped, helped), ["small"]);
});

Deno.test("today's file may have a released test with its exception or without", () => {
  const excepted = RELEASED.replace("check(2)", "check(3)");
  assert.deepEqual(running(RELEASED, RELEASED, excepted), []);
  assert.deepEqual(running(excepted, RELEASED, excepted), []);
  assert.deepEqual(running(RELEASED.replace("(2)", "(4)"), RELEASED, excepted), ["small"]);
});

Deno.test("another spelling of a file's path makes no released test run, and another path does", () => {
  const url = 'new URL("a", import.meta.url)';
  const released = RELEASED.replace("100", `${url}.pathname`);
  const today = RELEASED.replace("100", `fileURLToPath(\n  ${url},\n)`);
  assert.deepEqual(running(today, released), []);
  assert.deepEqual(running(today.replace('"a"', '"b"'), released), ["large"]);
});

Deno.test("another name makes no released test run, even if the formatter then joins its lines", () => {
  const released = RELEASED + `Deno.test("long", (t) =>
  t.step(
    \`a step of \${SIZE} bytes\`,
    () => start("a b", /c d/, [1, 2]),
  ));`;
  const today = RELEASED.replace("small", "little") +
    'Deno.test("short", (t) => t.step("a step", () => start("a b", /c d/, [1, 2])));';
  assert.deepEqual(running(today, released), []);
  for (const [asked, other] of [["a b", "ab"], ["c d", "cd"], ["1, 2", "1, 3, 2"]]) {
    assert.deepEqual(running(today.replace(asked, other), released), ["long"], other);
  }
});

Deno.test("the ids before a name in a table do not count, but a value that looks like an id does", () => {
  const withCase = (name: string) => RELEASED.replace("start(1)", `start({ "${name}": 1 })`);
  assert.deepEqual(running(withCase("I1 it holds"), withCase("I1, I2 it holds")), []);
  assert.deepEqual(running(withCase("it holds"), withCase("I2 it holds")), []);
  assert.deepEqual(running(withCase("I1"), withCase("I2")), ["small"]);
});

Deno.test("a changed test runs although an unchanged one has all of its lines", () => {
  const released = RELEASED + 'Deno.test("more", () => {\n  start(1);\n  kill();\n  check(2);\n});';
  assert.deepEqual(running(released.replace("check(2)", "check(3)"), released), ["small"]);
});

Deno.test("a renamed rig makes no released test run, and another rig does", () => {
  const withRig = (name: string) => RELEASED.replace("start(1)", `start(new ${name}())`);
  assert.deepEqual(running(withRig("BridgeSite"), withRig("Site")), []);
  assert.deepEqual(running(withRig("InProcessServer"), withRig("Site")), ["small"]);
});
