import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parse } from "yaml";
import { addressHere } from "../../../../src/cli/setup/from/addresses.ts";
import { YamlText } from "../../../../src/cli/setup/yaml_text.ts";

const LAYOUTS = [
  "",
  "# one",
  "a:",
  "a: # one\n# two\nz: 1\n",
  "a: ~ # one\n",
  "{a, z: 1}",
  "a: {b: , z: 1} # one",
  "a: {\n  z: 1, # one\n  }\n",
  "---\na:\n    z:\n    - 1 # one\n    - y:\n\n    # two\nz: 2\n...\n",
  "a:\n  z: |\n    text\n\nz: 2\n",
  "a:\n  b:\n    c: >-\n      text\n    z: 1 # one\n",
  "'a':\n  b: {c: 'old'} # one\n",
];

Deno.test("a value is set in any layout of YAML, and all other values and comments stay", () => {
  const read = (text: string) => parse(text, { schema: "failsafe" });
  const keysOf = (value: unknown) => typeof value === "object" ? { ...value } : {};
  for (const text of LAYOUTS.flatMap((text) => [text, text.replaceAll("\n", "\r\n")])) {
    const keepsTheRest = (c: string) => {
      const yaml = new YamlText(text);
      yaml.set(["a", "b", "c"], c);
      const old = keysOf(read(text));
      assert.deepEqual(read(yaml.text), {
        ...old,
        a: { ...keysOf(old.a), b: { ...keysOf(old.a?.b), c } },
      });
      assert.deepEqual(yaml.text.match(/# (one|two)/g), text.match(/# (one|two)/g));
    };
    fc.assert(fc.property(fc.string(), keepsTheRest), { seed: 1, numRuns: 10 });
  }
});

Deno.test("a listener on the old machine's address stays in its network, or else goes to the loopback", () => {
  const networks = ["127.0.0.1/8", "192.0.2.7/24", "2001:db8::7/64"];
  const moved = (text: string) => addressHere(text, networks, new Set(["127.0.0.1:1883"]));
  for (
    const kept of [
      ":1",
      "0.0.0.0:1",
      "[::]:1",
      "127.0.0.9:1",
      "name:1",
      "192.0.2.7:1",
      "[2001:DB8:0::7]:1",
    ]
  ) {
    assert.equal(moved(kept), kept);
  }
  assert.equal(moved("192.0.2.5:1883"), "192.0.2.7:1883");
  assert.equal(moved("[2001:db8::5]:1883"), "[2001:db8::7]:1883");
  assert.equal(moved("198.51.100.5:9883"), "127.0.0.1:9883");
  assert.equal(moved("198.51.100.5:1883"), "127.0.0.2:1883");
});
