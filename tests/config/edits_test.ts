import assert from "node:assert/strict";
import * as fc from "fast-check";
import { rewritten } from "../../src/config/edits/rewrite.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { writeOut } from "../../src/config/output.ts";
import { providersInUse } from "../../src/config/providers_in_use.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";

const MAIN = "broker:\n  operations: {edits_file: edits.yaml}\n";
const ROUTE = "ingest: {routes: ['#:all']}\n";

function load(edits, main = MAIN) {
  const readFile = (path) => {
    const content = { "/site/saguin.yaml": main, "/site/edits.yaml": edits }[path];
    assert.notEqual(content, undefined, `${path} was read`);
    if (content instanceof Error) throw content;
    return new TextEncoder().encode(content);
  };
  const overrides = { variables: { SAGUIN_SECRET: "hidden" } };
  return loadConfiguration("/site/saguin.yaml", { ...DEFAULT_LOAD_OPTIONS, readFile, overrides });
}

Deno.test("a missing edits file is empty, and a route can be saved in each kind of empty file", () => {
  assert.equal(load(new Deno.errors.NotFound()).configuration.ingest, undefined);
  for (
    const text of ["", "# none\n", "---\n", "{}", "ingest:\n", "ingest: {routes: []}\nalerts:"]
  ) {
    const change = { change: "add-route", route: { filter: "#", table: "all" } };
    const saved = load(rewritten(text, load(text).settings, change));
    assert.deepEqual(saved.configuration?.ingest.routes, [change.route], saved.findings);
  }
});

Deno.test("an error in the edits file names that file", () => {
  const main = `${MAIN}${ROUTE}alerts: {rules: {mine: {table: all, silent_for: 1h}}}`;
  for (
    const [edits, says] of [
      [new Deno.errors.PermissionDenied("denied"), /cannot be read/],
      ["\0".repeat(100), /not a mapping/],
      ["ingest: [", /is not YAML/],
      ["broker: {pid_file: /x}", /broker does not belong here/],
      ["ingest: {storage: other}", /storage does not belong here/],
      ["alerts: {broker: true}", /broker does not belong here/],
      ["alerts: {rules: [!include other.yaml]}", /is no mapping/],
      ["alerts: {rules: {a: !include other.yaml}}", /cannot be included/],
      ["ingest: {routes: !include other.yaml}", /is no list/],
      ["ingest: {routes: [{filter: a}]}", /table is missing/],
      ["alerts: {rules: {mine: {table: all, silent_for: 2h}}}", /written in two places/],
      ["#".repeat(256 * 1024 + 1), /larger than 256KiB/],
    ]
  ) {
    const { findings } = load(edits, main);
    assert.match(findings, /^configuration is invalid:\n\/site\/edits.yaml:\n/);
    assert.match(findings, says);
  }
});

Deno.test("any text of a topic or value stays text, also through a later save and --output", () => {
  const pieces = [
    "${env:SAGUIN_SECRET}",
    "\nbroker: {}\n",
    "!include x",
    "null",
    "---",
    "...",
    "007",
  ];
  const unit = fc.constantFrom(
    ...pieces,
    ..."\"'\\\r\n\t :,-.~*&[]{}%|>a1é😀\x7f\x85\xa0\u2028\ufeff",
  );
  const { settings } = load(ROUTE);
  fc.assert(
    fc.property(fc.string({ unit, minLength: 1, maxLength: 5 }), (text) => {
      const rule = { table: "all", topic: `a/${text}`, value: "state", equals: text };
      const first = rewritten(ROUTE, settings, { change: "add-rule", name: "a", rule });
      assert.equal(load(first).findings, undefined);
      const longer = { change: "set-retention", table: "all", retention_period: "9d" };
      const second = rewritten(first, load(first).settings, longer);
      const loaded = load(second, writeOut(load(second).settings));
      const [saved] = loaded.settings.block("alerts").list("rules");
      assert.deepEqual(Object.fromEntries([...saved.settings].map(([k, s]) => [k, s.value])), rule);
    }),
    { seed: 92, numRuns: 60, examples: pieces.map((piece) => [piece]) },
  );
});

Deno.test("the main file can name the storage of tables that only the page will save", () => {
  const storage =
    "  storage: {default: disk, providers: {disk: {type: sqlite}, big: {type: sqlite}}}\n";
  const main = `${MAIN}${storage}ingest: {storage: big}\n`;
  assert.ok(providersInUse(load("", main).configuration).has("big"));
  assert.equal(load(ROUTE, main).configuration.ingest.storage, "big");
});
