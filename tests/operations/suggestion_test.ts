/** The fields that the page finds in a payload, and the ingest route that it suggests. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parse } from "yaml";
import { numbersIn } from "../../src/operations/topics/fields.ts";
import { suggestRoute } from "../../src/operations/topics/suggestion.ts";
import { accepted, load } from "../config/support.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const KEPWARE = '{"timestamp":1767225600000,"values":[{"id":"Oven.T","v":21.5,"t":1767225600000}]}';
const INFLUX = "air,room=hall temp=21.5,count=3i";

/** Returns the suggested route without its filter and table. The configuration must accept it. */
function suggested(topic: string, ...payloads: string[]) {
  const { yaml } = suggestRoute(topic, payloads.map(bytes), []);
  accepted(load(BASE + yaml));
  const { filter: _filter, table: _table, ...route } = parse(yaml).ingest.routes[0];
  return route;
}

const BASE = `broker:
  id: test
  storage:
    default: disk
    default_retention_period: none
    default_retention_bytes: none
    providers: {disk: {type: sqlite, file_path: /data/saguin.db}}
`;

Deno.test("05 17.22 the numbers of a payload have names that stay the same in each message", () => {
  const cases: [string, object][] = [
    ["21.5", { payload: 21.5 }],
    ['{"a":{"b":"7"},"on":"ON","bad":NaN,"list":[4]}', { "a.b": 7, on: 1, "list[0]": 4 }],
    ['{"values":[{"id":"P","v":4},{"id":"T","v":9}]}', { "values[P].v": 4, "values[T].v": 9 }],
    [INFLUX, { "air[hall].temp": 21.5, "air[hall].count": 3 }],
    ["too warm=yes", {}],
    ["", {}],
  ];
  for (const [payload, numbers] of cases) {
    assert.deepEqual(Object.fromEntries(numbersIn(bytes(payload))), numbers, payload);
  }
});

Deno.test("the suggested route fits the shape of a device's payloads", () => {
  const tasmota = '{"Time":"2026-07-01T12:00:00","DS18B20-1":{"Id":"0316A2","Temperature":21}}';
  assert.deepEqual(suggested("tele/a/SENSOR", tasmota).columns, {
    Time: { type: "TIMESTAMP", time_zone: "UTC" },
    Id: { type: "TEXT", from: '["DS18B20-1"].Id' },
    Temperature: { type: "REAL", from: '["DS18B20-1"].Temperature' },
  });
  assert.deepEqual(suggested("kepware/a", KEPWARE), {
    each: "values",
    columns: { id: "TEXT", v: "REAL", t: "TIMESTAMP", timestamp: "TIMESTAMP" },
  });
  assert.deepEqual(suggested("a", '[{"kw":1}]'), { each: "$", columns: { kw: "REAL" } });
  assert.deepEqual(suggested("a", '{"sim":89490200001234567890,"ts":12,"rx":[{"rssi":-70}]}'), {
    columns: { sim: "TEXT", ts: "REAL", rssi: { type: "REAL", from: "rx[0].rssi" } },
  });
  assert.equal(suggested("a", '[{"bn":"urn:1:","n":"temp","v":21}]').payload, "senml");
  assert.equal(suggested("a", INFLUX).columns["fields.temp"], "REAL");
  assert.deepEqual(suggested("spBv1.0/plant/DDATA/node/oven", "\x08"), { payload: "sparkplug" });
  assert.deepEqual(suggested("a", "21.5", "22"), { columns: { payload: "REAL" } });
});

Deno.test("one failed reading does not change the suggested route", () => {
  for (const word of ["NaN", "-nan", "inf", '"nan"']) {
    assert.deepEqual(suggested("a", '{"c":21}', `{"c":${word}}`), { columns: { c: "REAL" } });
    assert.deepEqual(suggested("a", `{"c":${word}}`), { columns: { c: "REAL" } });
    assert.deepEqual(suggested("a", `[{"kw":${word}}]`), { each: "$", columns: { kw: "REAL" } });
  }
  assert.deepEqual(suggested("a", "21.5", "nan"), { columns: { payload: "REAL" } });
  assert.deepEqual(suggested("a", '{"payload":2}\0'), { columns: { payload: "REAL" } });
  assert.deepEqual(suggested("a", "info", "nan"), { columns: { payload: "TEXT" } });
});

Deno.test("the configuration accepts the suggested route for any JSON payload and topic", async () => {
  const key = fc.oneof(
    fc.string({ unit: "binary", maxLength: 6 }),
    fc.string(),
    fc.constantFrom(
      ...[
        "doc",
        "topic",
        "time",
        "_id",
        "a",
        "A",
        "a.b",
        "a_b",
        "payload",
        "v",
        "${env:X}",
        "true",
        "rowid",
      ],
    ),
  );
  const topic = fc.constantFrom("a/b", "a b/é", "a/{b,c}", "a/{", "/a", "1", "a:b", "a/${env:X}");
  const payload = fc.object({ key, values: [fc.integer(), fc.string()], maxDepth: 3 });
  await fc.assert(
    fc.property(topic, payload, (topic, value) => void suggested(topic, JSON.stringify(value))),
    { seed: 30, numRuns: 40 },
  );
});
