import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parse } from "yaml";
import { rewritten } from "../../src/config/edits/rewrite.ts";
import { atOnce } from "../../src/platform/async/steps.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { writeOut } from "../../src/config/output.ts";
import { providersInUse } from "../../src/config/providers_in_use.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { rounds } from "../support/campaign.ts";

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
    const saved = load(atOnce(rewritten(text, load(text).settings, change)));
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

Deno.test("any text of a topic or value stays text, also through a later save and --output", async () => {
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
  await fc.assert(
    fc.property(fc.string({ unit, minLength: 1, maxLength: 5 }), (text) => {
      const rule = { table: "all", topic: `a/${text}`, value: "state", equals: text };
      const first = atOnce(rewritten(ROUTE, settings, { change: "add-rule", name: "a", rule }));
      assert.equal(load(first).findings, undefined);
      const longer = { change: "set-retention", table: "all", retention_period: "9d" };
      const second = atOnce(rewritten(first, load(first).settings, longer));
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

const WRITTEN = `ingest:
  routes:
    - a/#:a
    - filter: b/#
      table: b
      retention_period: 9d
      columns: {t: REAL}
      rollups:
        - {table: b_hourly, values: [t]}
    - {filter: c/#, table: b}
alerts:
  rules:
    one: {table: b, silent_for: 1h}
    two:
      table: b
      silent_for: 2h`;

const CHANGES = [
  { change: "remove-rule", name: "one" },
  { change: "add-rule", name: "three", rule: { table: "b", silent_for: "3h" } },
  {
    change: "replace-rule",
    name: "two",
    was: { table: "b", silent_for: "2h" },
    rule: { table: "b", silent_for: "4h" },
  },
  { change: "remove-route", table: "a", filter: "a/#" },
  { change: "remove-route", table: "b", filter: "b/#" },
  { change: "set-retention", table: "b", retention_period: "none" },
  {
    change: "add-route",
    route: {
      filter: "c/#",
      table: "b",
      columns: { p: "REAL" },
      rollups: [{ table: "b_hourly", values: ["p"] }],
    },
  },
];

const changed = (text, change) => atOnce(rewritten(text, load(text).settings, change));

Deno.test("a save keeps every comment once, wherever it stands and however lines end", async () => {
  const lines = WRITTEN.split("\n");
  const places = fc.array(fc.constantFrom("", " ", "\n", "\n    ", "\n\n        "), {
    minLength: lines.length,
    maxLength: lines.length,
  });
  const comments = (text) => text.match(/# note \d+/g).sort();
  await fc.assert(
    fc.property(
      places,
      fc.shuffledSubarray(CHANGES, { minLength: 1, maxLength: 3 }),
      fc.constantFrom("\n", "\r\n", "\r"),
      (places, changes, end) => {
        const text = [
          "# note 99",
          ...lines.map((line, i) => places[i] ? `${line}${places[i]}# note ${i}` : line),
        ]
          .join("\n").replaceAll("\n", end);
        const saved = changes.reduce(changed, text);
        assert.deepEqual(comments(saved), comments(text));
        assert.deepEqual(parse(saved), parse(changes.reduce(changed, WRITTEN)));
        assert.equal(load(saved).findings, undefined);
      },
    ),
    { seed: 104, numRuns: rounds(15, 50) },
  );
});

Deno.test("a paused rule can be resumed after saves, by deleting its #", () => {
  const rule = "paused: {table: all, silent_for: 1h}";
  const add = { change: "add-rule", name: "new", rule: { table: "all", silent_for: "2h" } };
  const remove = (name) => ({ change: "remove-rule", name });
  const old = "    old: {table: all, silent_for: 3h}\n";
  for (const paused of [`#    ${rule}\n`, `    #${rule}\n`]) {
    for (
      const [rules, changes, expected] of [
        [paused, [add], ["new", "paused"]],
        [paused, [add, remove("new"), CHANGES.at(-1)], ["paused"]],
        [paused + old, [remove("old"), add], ["new", "paused"]],
        [old + paused, [add, remove("new"), remove("old")], ["paused"]],
      ]
    ) {
      const text = changes.reduce(changed, `${ROUTE}alerts:\n  rules:\n${rules}`);
      const { settings } = load(text.replace(/#(?= *paused)/, ""));
      assert.deepEqual(
        settings?.block("alerts").list("rules").map(({ name }) => name).sort(),
        expected,
        text,
      );
    }
  }
});

Deno.test("a paused route takes no key of its neighbour, also in a file with another indentation", () => {
  const plain = "ingest:\n  routes:\n    - filter: a\n      table: a\n";
  const wide = "ingest:\n    routes:\n        - filter: a\n          table: a\n";
  const longer = { change: "set-retention", table: "a", retention_period: "900d" };
  const removal = { change: "remove-route", table: "a", filter: "a" };
  const a = { filter: "a", table: "a", retention_period: "900d" };
  const z = { filter: "z", table: "z" };
  for (
    const text of [
      `${plain}    # - filter: z\n    #   table: z\n`,
      `${plain}#     - filter: z\n#       table: z\n`,
      `${wide}        # - filter: z\n        #   table: z\n`,
    ]
  ) {
    const resumed = (...changes) =>
      new Set(parse(changes.reduce(changed, text).replaceAll("# ", "")).ingest.routes);
    assert.deepEqual(resumed(longer), new Set([a, z]));
    assert.deepEqual(resumed(removal, { change: "add-route", route: a }), new Set([a, z]));
  }
});
