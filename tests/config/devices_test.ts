/** The list `devices`, in the configuration and in the page's file. */
import assert from "node:assert/strict";
import { devicesOf } from "../../src/config/resolve/devices.ts";
import { findings, LEAST, load } from "./support.ts";

const EDITS = "/data/edits.yaml";
const WITH_EDITS =
  `${LEAST}  operations: {edits_file: ${EDITS}, listen: {tcp: {address: "127.0.0.1:9"}}}\n`;

const list = (...entries: string[]) =>
  `devices:\n${entries.map((each) => `  - ${each}\n`).join("")}`;

Deno.test("a device's id is its name unless it has one, and the configuration wins", () => {
  const loading = load(
    WITH_EDITS + list("{name: Boiler, topics: [heat/#]}", "{id: 007, hidden: true}"),
    { [EDITS]: list("{id: Boiler, hidden: true}", "{id: 7, name: Seven, topics: [a/+, b]}") },
  );
  assert.ok("settings" in loading, "findings" in loading ? loading.findings : "");
  assert.deepEqual(devicesOf(loading.settings), [
    { id: "Boiler", name: "Boiler", hidden: false, topics: ["heat/#"] },
    { id: "007", hidden: true, topics: [] },
    { id: "7", name: "Seven", hidden: false, topics: ["a/+", "b"] },
  ]);
  assert.equal(devicesOf(loading.settings), devicesOf(loading.settings));
});

Deno.test("each mistake in devices is reported once, with its place", () => {
  const text = LEAST + list(
    "{hidden: true}",
    "{id: a, topics: [a/b, a+]}",
    "{name: a}",
    '{id: "b\\tc"}',
    '{name: "two\\nlines"}',
    `{id: d, name: ${"x".repeat(200)}}`,
    `{id: e, name: ${"x".repeat(201)}}`,
  );
  const expected = [
    /^11:5 devices\[1\] has neither id nor name/,
    /^12:\d+ devices\[2\].topics "a\+" is no topic filter/,
    /^13:5 devices\[3\] describes the same device as .*saguin.yaml:12/,
    /^14:10 devices\[4\].id "b\\tc" has a control character/,
    /^15:12 devices\[5\].name "two\\nlines" has a control character/,
    /^17:19 devices\[7\].name .* is too long; write at most 200 characters/,
  ];
  const found = findings(load(text));
  assert.equal(found.length, expected.length, found.join("\n"));
  for (const [i, pattern] of expected.entries()) assert.match(found[i], pattern);
});

Deno.test("a mistake in the page's devices names the page's file", () => {
  for (
    const [edits, says] of [
      ["devices: {id: a}\n", /edits.yaml:\n.*1:10 devices is no list/],
      [list("{id: a}", "{name: a}"), /edits.yaml:\n.*3:5 .* the same device as .*edits.yaml:2/],
    ] as const
  ) {
    const loading = load(WITH_EDITS, { [EDITS]: edits });
    assert.ok("findings" in loading);
    assert.match(loading.findings, says);
  }
});
