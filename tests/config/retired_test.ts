import assert from "node:assert/strict";
import { changedKeys } from "../../src/config/changes.ts";
import { ignoredVariableWarnings } from "../../src/config/defaults/ignored_variables.ts";
import { writeOut } from "../../src/config/output.ts";
import { RETIRED_KEYS } from "../../src/config/retired.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { findings, load, loaded } from "./support.ts";

const TABLE = { SAGUIN_INGEST: "a/#:a" };

/** Each key with its accepted value and a refused one. */
const KEYS = [
  ["defaults", "2027", "2028"],
  ["broker.session.resume_at_floor", "true", "false"],
  ["broker.session.replay_added_filters", "True", "false"],
  ["broker.session.skip_per_filter", "true", "false"],
  ["ingest.include_amqp", "true", "false"],
];

function fileWith(path: string, value: string): string {
  return path.split(".").reduceRight((inner, key) => `{${key}: ${inner}}`, value);
}

for (const [path, accepted, refused] of KEYS) {
  const variable = `SAGUIN_${path.replaceAll(".", "__").toUpperCase()}`;

  Deno.test(`${path}: ${accepted} changes nothing, in the file or as a variable`, () => {
    const plain = loaded("", TABLE);
    const variables = { ...TABLE, [variable]: accepted };
    for (const each of [loaded(fileWith(path, accepted), TABLE), loaded("", variables)]) {
      assert.deepEqual(each.settings.retired.map(({ path }) => path), [path]);
      assert.deepEqual(changedKeys(plain.settings, each.settings), []);
      assert.equal(writeOut(each.settings), writeOut(plain.settings));
    }
    assert.deepEqual(ignoredVariableWarnings(variables, []), []);
  });

  Deno.test(`any other value of ${path} is refused with what happens now`, () => {
    const { now } = RETIRED_KEYS.find((each) => each.path === path)!;
    const says = `${path} no longer exists: ${now}; remove it`;
    for (const value of [refused, "[true]", "{a: b}", "null"]) {
      const found = findings(load(fileWith(path, value), {}, { overrides: { variables: TABLE } }));
      assert.deepEqual(found.map((each) => each.replace(/^\S+ /, "")), [says]);
    }
    const overrides = { variables: { ...TABLE, [variable]: refused } };
    assert.ok(load("", {}, { overrides }).findings.endsWith(`${variable}:\n  - ${says}\n`));
  });
}

Deno.test("allow_unproved_server changes nothing with either value, wherever it stood", () => {
  const file = (key: string) => `
    bridges: {hook: {peer: "https://a.example/", topics: [{direction: out, filter: a}], ${key}}}
    broker:
      auth:
        http: {dialect: go-auth, url: "https://a.example/", ${key}}
        jwt: {jwks_url: "https://a.example/", audience: a, issuer: i, ${key}}
      storage:
        providers: {main: {type: postgresql, url: "postgresql://a@a.example/a", ${key}}}`;
  const plain = loaded(file(""), {});
  for (const value of [true, false]) {
    const { settings } = loaded(file(`allow_unproved_server: ${value}`), {});
    assert.equal(settings.retired.length, 4);
    assert.deepEqual(changedKeys(plain.settings, settings), []);
  }
  const refused = findings(load(file("allow_unproved_server: maybe")));
  assert.equal(refused.filter((each) => each.includes("every server proves")).length, 4);
});

Deno.test("strict_sparkplug_order: true changes nothing, and false is refused", () => {
  const file = (key: string) =>
    `bridges: {up: {peer: "tcp://a.example:1", client_id: a, topics: [{direction: both, filter: a}], ${key}}}`;
  const { settings } = loaded(file("strict_sparkplug_order: true"), {});
  assert.equal(settings.retired.length, 1);
  assert.deepEqual(changedKeys(loaded(file(""), {}).settings, settings), []);
  assert.match(findings(load(file("strict_sparkplug_order: false")))[0], /always keeps the order/);
});

Deno.test("no retired key is in the table of keys", () => {
  const paths = new Set(SCHEMA.map(({ path }) => path));
  assert.deepEqual(RETIRED_KEYS.filter(({ path }) => paths.has(path)), []);
});
