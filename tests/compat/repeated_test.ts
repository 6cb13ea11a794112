import assert from "node:assert/strict";
import { dirname } from "node:path";
import { keepBlackBoxTests } from "./black_box.ts";
import { ReleasedTests } from "./repeated.ts";

const PATH = "tests/a_test.ts";
const FILES = {
  [PATH]: `import * as bytes from "./bytes.ts";
import { Client, start as begin } from "./helpers.ts";
const ROUNDS = 3;
Deno.test("reads", () => {
  // A comment.
  new Client(begin()).read(ROUNDS);
});
Deno.test("sends", () => begin(bytes.ping, "probe.py", "./child.ts", \`cases/\${n}\`));
`,
  "tests/helpers.ts": `import { LIMIT } from "../src/limits.ts";
const ROUNDS = 3;
export const start = () => run(Deno.env.get("SAGUIN_BIN"), ROUNDS);
export class Client {
  read() {
    this.#check();
  }
  #check() {
    assert(size < LIMIT);
  }
  close() {
    unused();
  }
}
`,
  "tests/bytes.ts": 'export * from "./packets.ts";\n',
  "tests/packets.ts": "export const ping = 0xc0;\n",
  "tests/child.ts": "connect(1883);\n",
  "tests/probe.py": "import paho\n",
  "tests/cases/one.json": "[42]",
  "src/limits.ts": "export const LIMIT = 100;\n",
};
const BOTH = ["reads", "sends"];

/** Replaces the text in the first file that has it. */
function changed(text: string, replacement: string, files = FILES) {
  const path = Object.keys(files).find((path) => files[path].includes(text))!;
  return { ...files, [path]: files[path].replace(text, replacement) };
}

function unpacked(files: Record<string, string>, paths = [PATH]) {
  const folder = Deno.makeTempDirSync();
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(`${folder}/${path}`), { recursive: true });
    Deno.writeTextFileSync(`${folder}/${path}`, text);
  }
  return Object.assign(new ReleasedTests(folder, paths), {
    [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }),
  });
}

/** Returns the names of the earlier release's tests that run. */
function running(later, { earlier = FILES, paths = [PATH], ...release } = {}): string[] {
  using tests = unpacked(earlier);
  using next = unpacked(later, paths);
  const path = `${tests.folder}/${PATH}`;
  const runs = keepBlackBoxTests(
    path,
    tests.notRepeatedBy(next, { exceptions: [], ...release }).get(PATH),
  );
  const names = Deno.readTextFileSync(path).match(/(?<=Deno\.test\(")\w+/g) ?? [];
  assert.equal(runs, names.length > 0);
  return names;
}

Deno.test("an older test is skipped if only its name, its comments, its file or unused code differ", () => {
  assert.deepEqual(running(changed('"reads"', '"takes"')), []);
  assert.deepEqual(running(changed("  // A comment.\n", "")), []);
  assert.deepEqual(running(changed("unused()", "other()")), []);
  const moved = { ...FILES, [PATH]: "", "tests/b_test.ts": FILES[PATH] };
  assert.deepEqual(running(moved, { paths: ["tests/b_test.ts"] }), []);
});

for (
  const [what, text, replacement, expected] of [
    ["has a further line", "// A comment.", "setKey();", ["reads"]],
    ["has fewer rounds", "ROUNDS = 3", "ROUNDS = 1", ["reads"]],
    ["is switched off", 'test("reads', 'test.ignore("reads', ["reads"]],
    ["has a condition", '"reads", ', '"reads", { ignore: slow }, ', ["reads"]],
    ["has a new hook", "const ROUNDS", "Deno.test.beforeEach(setKey);\nconst ROUNDS", BOTH],
    ["has a helper that checks less", "size <", "size <=", ["reads"]],
    ["has a helper that acts at its load", "export class", "setKey();\nexport class", BOTH],
    ["has a helper with a new constructor", "  read", "  constructor() {}\n  read", ["reads"]],
    ["gets another value from the source", "100", "200", ["reads"]],
    ["gets another value through a namespace", "0xc0", "0xd0", ["sends"]],
    ["starts a changed program", "1883", "8883", ["sends"]],
    ["starts a changed script", "paho", "pika", ["sends"]],
    ["reads a changed file by a computed name", "42", "43", ["sends"]],
  ]
) {
  Deno.test(`an older test runs if its later copy ${what}`, () => {
    assert.deepEqual(running(changed(text, replacement)), expected);
  });
}

Deno.test("an older test runs if its later copy is left out, or no longer starts the executable", () => {
  assert.deepEqual(running(FILES, { paths: [] }), BOTH);
  const rewrittenHelpers = { "helpers.ts": "" };
  assert.deepEqual(running(changed("SAGUIN_BIN", "HOME"), { rewrittenHelpers }), BOTH);
});

Deno.test("a helper may be listed as rewritten, which excuses neither its exceptions nor its imports", () => {
  const rewrittenHelpers = { "helpers.ts": "" };
  const later = changed("size < LIMIT", "LIMIT > size");
  assert.deepEqual(running(later, { rewrittenHelpers }), []);
  const exceptions = [{ file: "helpers.ts" }];
  assert.deepEqual(running(later, { rewrittenHelpers, exceptions }), ["reads"]);
  assert.deepEqual(running(changed("100", "200", later), { rewrittenHelpers }), ["reads"]);
});

Deno.test("a test of the examples runs in every release", () => {
  const earlier = changed("probe.py", "fixtures/home-hub.yaml");
  assert.deepEqual(running(earlier, { earlier }), ["sends"]);
});

Deno.test("older tests that may share state run together or not at all", () => {
  const earlier = changed("const ROUNDS", "let shared;\nconst ROUNDS");
  assert.deepEqual(running(earlier, { earlier }), []);
  assert.deepEqual(running(changed("paho", "pika", earlier), { earlier }), BOTH);
});

Deno.test("a file whose only wanted test is switched off starts no process", () => {
  const earlier = changed('test("reads', 'test.ignore("reads');
  assert.deepEqual(running(FILES, { earlier }), []);
});
