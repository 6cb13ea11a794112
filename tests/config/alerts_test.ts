import assert from "node:assert/strict";
import { loadConfiguration } from "../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";

function findingsOf(rule: string, more = ""): string {
  const text = `ingest:
  routes:
    - {filter: a/#, table: typed, columns: {pos.lat: REAL, mode: TEXT, v: {type: REAL, from: "x[0]"}}}
    - {filter: b/#, table: bare}
alerts:
  rules:
    ${rule}
${more}`;
  const readFile = () => new TextEncoder().encode(text);
  const loading = loadConfiguration("/etc/saguin.yaml", { ...DEFAULT_LOAD_OPTIONS, readFile });
  return "findings" in loading ? loading.findings : loading.harmless ?? "";
}

Deno.test("a wrong rule is named with its line", () => {
  const wrong = [
    ["r: {table: tped, silent_for: 1h}", /table "tped" is no table .*write typed or bare/],
    ["r: {table: typed, value: lat, above: 1}", /value "lat" is no column .*pos_lat, mode or v/],
    ["r: {table: typed, by: id, silent_for: 1h}", /by "id" is no column/],
    ["r: {table: typed, value: mode, above: 1}", /column mode is TEXT/],
    ["r: {table: typed, value: v, equals: on}", /no value of the REAL column v/],
    ["r: {table: typed, value: v, above: 5°C}", /is not a number/],
    ["r: {table: typed, value: v, above: 2, below: 8}", /every value would fire/],
    ["r: {table: typed, value: v, above: 2, equals: 8}", /does not go with equals/],
    ["r: {table: typed, silent_for: 1h, for: 1m}", /does not go with silent_for/],
    ["r: {table: typed, value: v}", /has no condition/],
    ["r: {table: typed, below: 1}", /has no value/],
    ["r: {table: typed, topic: b/x, silent_for: 1h}", /matches no topic of table typed/],
    ["r: {table: typed, topic: a/#/x, silent_for: 1h}", /is no topic filter/],
    ["r: {table: bare, devices: [42], silent_for: 1h}", /devices "42" needs by/],
    ["r: {table: bare, by: id, devices: [], silent_for: 1h}", /is empty; list a device/],
    ["r: {table: bare, by: [id, model], devices: [42], silent_for: 1h}", /by is a list/],
    ["r: {table: typed, by: v, devices: [1, x], silent_for: 1h}", /REAL column v cannot hold/],
    [
      `r: {table: bare, by: id, devices: [${[...Array(101).keys()]}], silent_for: 1h}`,
      /lists more than 100/,
    ],
    ["broker: {table: typed, silent_for: 1h}", /the broker's own alerts/],
    ["a/b: {table: typed, silent_for: 1h}", /is no rule name/],
  ] as const;
  for (const [rule, says] of wrong) {
    const lines = findingsOf(rule).split("\n").filter((line) => line.startsWith("  - "));
    assert.equal(lines.length, 1, `${rule}: ${lines}`);
    assert.match(lines[0], /^ +- 7:\d+ alerts.rules/);
    assert.match(lines[0], says);
  }
});

Deno.test("a rule takes the names that a query takes, and a channel may take the alerts", () => {
  for (const value of ["pos.lat", "pos_lat", '"x[0]"', "doc.pos.lat", "received_at"]) {
    assert.equal(findingsOf(`r: {table: typed, value: ${value}, above: 8, below: -2.5}`), "");
  }
  const channel = 'channels: {told: {type: append, filter: "$SYS/alerts/#"}}';
  assert.equal(findingsOf("r: {table: bare, by: a.b, value: c, equals: ON}", channel), "");
});
