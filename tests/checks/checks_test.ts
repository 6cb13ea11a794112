/** Each check passes a small sound repository, and fails it after one mistake. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { coverageOfRules, idsInComments } from "../coverage_of_rules.ts";
import { fileUrls } from "./file_urls.ts";
import { freeSpace } from "./free_space.ts";
import { guide } from "./guide.ts";
import { importedNames } from "./imports.ts";
import { iteration } from "./iteration.ts";
import { cycles, layers } from "./layers.ts";
import { links, paths } from "./links.ts";
import { loading } from "./loading.ts";
import { logMessages } from "./log_messages.ts";
import { typeNames } from "./names.ts";
import type { Check } from "./tree.ts";
import { wrappers } from "./wrappers.ts";

const RULES = "rfcs/rules/delivery.md";
const INDEX = "rfcs/manual/README.md";
const LOG = "rfcs/manual/log.md";
const TEST = "tests/a_test.ts";
const LOW = "src/broker/low/b.ts";

const SOUND: Readonly<Record<string, string>> = {
  "README.md": `[manual](${INDEX}), [far](https://example.com/a.md), \`low/b.ts\`, rfcs/0001.`,
  [INDEX]: "## Guide\n" + "[log](log.md#the-log)\n".repeat(6),
  "rfcs/0001-architecture.md":
    "| In `src` | Owns |\n|---|---|\n| `cli/` |\n| `server/` |\n| `mosquitto/` |\n| `listeners/` |\n" +
    "| `broker/`, `http/` |\n| `auth/` |\n| `config/` |\n\n" +
    "| In `src/broker` | Owns |\n|---|---|\n| `broker.ts` |\n| `high/` |\n| `low/` |\n| `*.ts` |\n",
  [RULES]: "- **D1.1** A.\n- **D1.2** B.\n- **D1.3** C.\n- **05 4.3** D.\n- **D3.1** F.",
  "tests/slow/b_test.ts": 'Deno.test("D3.1 holds", run);',
  [LOG]: "# The log\n| `disk is full` | Free it. |",
  [TEST]: 'Deno.test("D1.1 to D1.3 all hold on V8", run); Deno.test("so does 05 4.3", run);',
  "main.ts": 'import "./src/broker/broker.ts"; import type { A } from "./src/http/a.ts";\n' +
    'await import("./src/auth/jwt/a.ts");',
  "src/broker/broker.ts": 'import "./high/a.ts";',
  "src/broker/high/a.ts": 'import "../low/b.ts"; // V8 and MQTT-3.1.2 are no rules.',
  [LOW]: 'import "../ground.ts"; log.warn("disk is " +\n "full", { url: "a:// D1.1" });',
  "src/broker/ground.ts": 'log.info("all is well");',
};

/** What is added to which file, and what the check then says. */
const MISTAKES: readonly (readonly [Check, path: string, added: string, says: string])[] = [
  [coverageOfRules, TEST, 'rules({ "Q2 holds"() {} });', "Q2 is in no area"],
  [coverageOfRules, TEST, 'Deno.test("Q1 holds", run);', "Q1 is in no area"],
  [coverageOfRules, TEST, 'Deno.test("D1.1 D1.9 holds", run);', "D1.9 is the id of no rule"],
  [coverageOfRules, TEST, 'Deno.test("D1.1 to D1.4 hold", run);', "D1.4 is the id of no rule"],
  [coverageOfRules, TEST, "overBoth(`${name}: 05 9 holds`, run);", "05 9 is the id of no rule"],
  [coverageOfRules, RULES, "- **D2.1** E.", "D2.1 is in the name of no test"],
  [coverageOfRules, "tests/release_tests.txt", "tests/slow/%", "D3.1 is in the name of no test"],
  [coverageOfRules, RULES, "- **D1.1** E.", "D1.1 is the id of two rules"],
  [importedNames, TEST, '\nimport { Gone } from "./slow/b_test.ts";', "does not export Gone"],
  [idsInComments, LOW, 'split(/"/); // As D1.2 says of ".', `${LOW}:3 a comment cites D1.2`],
  [idsInComments, LOW, "/** See 05\n * section 7. */", "cites 05 section 7"],
  [idsInComments, "packaging/a.sh", "true # 05 4.3", "cites 05 4.3"],
  [layers, LOW, 'import type { A } from "../high/a.ts";', "imports src/broker/high/a.ts"],
  [layers, LOW, 'await import("../broker.ts");', "imports src/broker/broker.ts"],
  [layers, "src/broker/ground.ts", 'export * from "./low/b.ts";', `imports ${LOW}`],
  [layers, "src/config/a/b.ts", 'import "../../mosquitto/c.ts";', "imports src/mosquitto"],
  [layers, "src/auth/a.ts", 'import type { C } from "../listeners/c.ts";', "imports src/listeners"],
  [layers, "src/server/a.ts", 'await import("../cli/c.ts");', "imports src/cli"],
  [layers, "src/broker/new/c.ts", "", "is in no row"],
  [layers, "src/new/c.ts", "", "is in no row"],
  [iteration, LOW, "select.iterate(1);", "would take an error for the last row"],
  [iteration, LOW, 'select[few ? "all" : "iterate"](1);', "would take an error for the last row"],
  [freeSpace, LOW, "await fs.statfs(folder);", "would take a disk without a size for full"],
  [freeSpace, LOW, "const { statfsSync: ask } = fs;", "use src/platform/free_space.ts"],
  [loading, LOW, '\nimport {\n  a,\n} from "../../http/a.ts";', "loads src/http/a.ts"],
  [loading, LOW, '\nexport * from "jose";', "loads jose"],
  [loading, "worker.ts", 'import "node:fs";', "loads node:fs into every storage thread"],
  [loading, "src/server/start.ts", 'import "node:zlib";', "into every broker"],
  [loading, "src/cli/main.ts", 'await import("./new.ts");', "add it to IMPORTED_AT_START"],
  [loading, LOW, 'await import("./route.ts");', "has the name of a module in IMPORTED_AT_START"],
  [
    loading,
    "src/server/services/amqp.ts",
    'import "../../auth/users/a.ts";',
    "loads src/auth/users/a.ts",
  ],
  [typeNames, LOW, "export class Twice {}\ntype Twice = 1;", "the type Twice is also declared"],
  [links, LOG, "[up](../README.md)", "leads to no file"],
  [links, LOG, "[down](#gone)", "leads to no heading"],
  [links, "rfcs/manual/new.md", "", `${INDEX} has no link`],
  [links, "rfcs/manual/reference/new.md", "", "no link to rfcs/manual/reference/new.md"],
  [guide, INDEX, "[more](log.md)", "7 pages instead of 6"],
  [guide, LOG, "word ".repeat(1_100), "move what exceeds"],
  [importedNames, "bench/a.ts", `import { type A } from "../${LOW}";`, "does not export A"],
  [paths, "README.md", "See `src/gone/`.", "there is no src/gone"],
  [paths, LOW, "// See high/b.ts.", "there is no high/b.ts"],
  [logMessages, LOW, 'log.error(\n"it broke", {});', 'no row for "it broke"'],
  [logMessages, LOW, 'log.warn(a ? "disk is full" : "or this");', 'no row for "or this"'],
  [logMessages, LOW, 'const SAID = "by name";\nlog.warn(SAID);', 'no row for "by name"'],
  [logMessages, LOW, 'this.#say("passed on"); #say(m: string) { log.error(m); }', "passed on"],
  [logMessages, LOW, 'logAndRetry("once more", {}, context, again);', 'no row for "once more"'],
  [logMessages, LOW, "log.warn(`${a} broke`);", "has to be a constant text"],
  [logMessages, LOG, "| `long gone` | Nothing. |", 'does not say "long gone"'],
];

for (const [check, path, added, says] of MISTAKES) {
  Deno.test(`${check.name} finds: ${says}`, () => {
    const tree = new Map(Object.entries(SOUND));
    assert.deepEqual(check(tree), []);
    const findings = check(tree.set(path, `${SOUND[path] ?? ""}\n${added}`));
    assert.equal(findings.length, 1, findings.join("\n"));
    assert.ok(findings[0].includes(says), findings[0]);
  });
}

Deno.test("the command runs every check, and fails only on a finding", async () => {
  const root = Deno.makeTempDirSync();
  const append = (path: string, text: string) => {
    Deno.mkdirSync(dirname(`${root}/${path}`), { recursive: true });
    Deno.writeTextFileSync(`${root}/${path}`, text + "\n", { append: true });
  };
  const command = new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-read", import.meta.resolve("./main.ts"), root],
  });
  try {
    for (const [path, text] of Object.entries(SOUND)) append(path, text);
    assert.equal((await command.output()).code, 0);
    for (const [, path, added] of MISTAKES) append(path, added);
    const { code, stdout } = await command.output();
    assert.equal(code, 1);
    for (const [, , , says] of MISTAKES) {
      assert.ok(new TextDecoder().decode(stdout).includes(says), says);
    }
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});

Deno.test("a cycle of imports may have 15 files, and no more", () => {
  const ring = (files: number) =>
    new Map(Array.from({ length: files }, (_, at) => [
      `src/${at}.ts`,
      `import "./leaf.ts"; import type { A } from "./${(at + 1) % files}.ts";`,
    ]));
  assert.deepEqual(cycles(ring(15)), []);
  assert.match(cycles(ring(16)).join(), /cycle of 16 files/);
});

Deno.test("the pathname of a module's URL is refused, and that of a request is not", () => {
  const url = 'new URL("..", import.meta.url)';
  const source = `fileURLToPath(${url});\n${url}\n  .pathname;\nnew URL(request.url).pathname;`;
  const found = fileUrls(new Map([["bench/a.ts", source]]));
  assert.deepEqual(found.map((line) => line.split(": ")[0]), ["bench/a.ts:2"]);
});

Deno.test("a database or a TLS connection may be opened only through its wrapper", () => {
  const found = (source) => wrappers(new Map([["src/a.ts", source]])).length;
  const allowed = 'import type {\n  DatabaseSync,\n} from "node:sqlite";\n' +
    "/** A copy by `VACUUM INTO`. */\nawait cursor.fetch();\n";
  assert.equal(found(allowed), 0);
  const bypasses = [
    'import { DatabaseSync as Other } from "node:sqlite";',
    'await import("node:sqlite");',
    'database.prepare("ATTACH ? AS other");',
    'database.prepare("VACUUM INTO ?");',
    'import { connect, type TLSSocket } from "node:tls";',
    'import { request } from "node:https";',
    "await Deno.connectTls(options);",
    "new WebSocket(url);",
    "await fetch(url);",
  ];
  for (const line of bypasses) assert.equal(found(allowed + line), 1, line);
});
