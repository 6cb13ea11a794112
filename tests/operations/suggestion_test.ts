/** The fields that the page finds in a payload, and the ingest route that it suggests. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parse } from "yaml";
import { numbersIn } from "../../src/operations/topics/fields.ts";
import { measuredFirst } from "../../src/operations/topics/measurements.ts";
import { isNeighbour, siblingsOf } from "../../src/operations/topics/siblings.ts";
import { suggestRoute } from "../../src/operations/topics/suggestion.ts";
import { tableName } from "../../src/operations/topics/table_name.ts";
import { accepted, load } from "../config/support.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const KEPWARE = '{"timestamp":1767225600000,"values":[{"id":"Oven.T","v":21.5,"t":1767225600000}]}';
const INFLUX = "air,room=hall temp=21.5,count=3i";

/** The configuration must accept the route. */
function routeFor(topic: string, ...payloads: string[]) {
  const samples = payloads.toReversed().map((text) => (
    { topic, payload: bytes(text), atMs: 1_767_225_600_000 }
  ));
  const loaded = load(BASE);
  assert.ok("settings" in loaded);
  const { yaml } = suggestRoute(siblingsOf(samples[0], []), samples, [], loaded.settings, []);
  accepted(load(BASE + yaml));
  return parse(yaml).ingest.routes[0];
}

/** Returns how the suggested route reads the payloads. */
function suggested(topic: string, ...payloads: string[]) {
  const route = Object.entries(routeFor(topic, ...payloads));
  // deno-lint-ignore no-explicit-any
  return Object.fromEntries<any>(route.filter(([key]) => /^(payload|each|columns)$/.test(key)));
}

const BASE = `broker:
  id: test
  storage:
    default: disk
    default_retention_period: none
    default_retention_bytes: none
    providers: {disk: {type: sqlite, file_path: /data/saguin.db}}
`;

Deno.test("the numbers of a payload have names that stay the same in each message", () => {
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
    Time: "TEXT",
    Id: { type: "TEXT", from: '["DS18B20-1"].Id' },
    Temperature: { type: "REAL", from: '["DS18B20-1"].Temperature' },
  });
  assert.deepEqual(suggested("kepware/a", KEPWARE), {
    each: "values",
    columns: {
      id: "TEXT",
      v: "REAL",
      v_text: { type: "TEXT", from: "v" },
      t: "TIMESTAMP",
      timestamp: "REAL",
    },
  });
  assert.deepEqual(suggested("a", '[{"kw":1}]'), { each: "$", columns: { kw: "REAL" } });
  assert.deepEqual(suggested("a", '{"sim":89490200001234567890,"ts":12,"rx":[{"rssi":-70}]}'), {
    columns: { sim: "TEXT", ts: "REAL", rssi: { type: "REAL", from: "rx[0].rssi" } },
  });
  assert.equal(suggested("a", '[{"bn":"urn:1:","n":"temp","v":21}]').payload, "senml");
  assert.equal(suggested("a", INFLUX).columns["fields.temp"], "REAL");
  assert.equal(suggested("a", INFLUX).columns.timestamp, "TIMESTAMP");
  assert.deepEqual(suggested("spBv1.0/plant/DDATA/node/oven", "\x08"), { payload: "sparkplug" });
  assert.deepEqual(suggested("a", "21.5", "22"), { columns: { payload: "REAL" } });
});

Deno.test("a list of tags is read by their names, also if it has only one", () => {
  const { timestamp: t } = JSON.parse(KEPWARE);
  const ts = new Date(t).toISOString();
  const dataSet = (T: unknown) => ({
    DataSetWriterId: 1,
    SequenceNumber: 7,
    MetaDataVersion: { MajorVersion: 1, MinorVersion: 0 },
    Timestamp: ts,
    Payload: { T },
  });
  const network = (Messages: unknown) => ({ MessageId: "27", MessageType: "ua-data", Messages });
  const dataValue = { Value: 21.5, SourceTimestamp: ts, StatusCode: { Code: 0 } };
  const metadata = { MessageType: "ua-metadata", MetaData: { Fields: [{ Name: "T", Rank: -1 }] } };
  const [ua, byWriter] = ["Messages[*].Payload", "_key,DataSetWriterId"];
  const tag = { name: "T", value: 1 };
  const cases: [each: string, by: string, values: string, time: string, ...messages: object[]][] = [
    ["vals", "id", "val", "ts", { seq: 1, vals: [{ id: "101", qc: 3, qx: 0, ts, val: 4 }] }],
    ["vals", "id", "val", "", { vals: [{ id: "1", val: "RUN" }, { id: "2", val: 4 }] }],
    ["vals", "id", "val", "", { vals: [{ id: "1", val: 4 }] }, { seq: 2, vals: [] }],
    ["records[*].vals", "id", "val", "ts", {
      records: [{ rseq: 1, ts, vals: [{ id: "1", val: 4 }] }],
    }],
    [ua, byWriter, "Value", "SourceTimestamp", network([dataSet(dataValue)])],
    [ua, byWriter, "payload", "Timestamp", network([dataSet(21.5)])],
    [ua, byWriter, "payload", "Timestamp", network([dataSet(21.5)]), network([{}]), metadata],
    [ua, byWriter, "Value.Body", "Timestamp", network([dataSet({ Value: { Type: 11, Body: 2 } })])],
    [ua, "_key", "Value", "", network([{ Payload: { T: { UaType: 11, Value: 2 } } }])],
    ["Payload", byWriter, "payload", "Timestamp", dataSet(2)],
    ["$[*].Payload", byWriter, "payload", "Timestamp", [dataSet(2)]],
    [`$[*].${ua}`, byWriter, "payload", "Timestamp", [network([dataSet(2)])]],
    ["Messages.Payload", "_key,Messages.DataSetWriterId", "payload", "", network(dataSet(2))],
    ["$", "NodeId", "Value.Value", "Value.SourceTimestamp", [{ NodeId: "i=2", Value: dataValue }]],
    ["d", "tag", "value", "ts", { id: "msg-7", ts, d: [{ tag: "T", value: 1, quality: 0 }] }],
    ["Tags", "TagName", "Value", "", { Tags: [{ TagName: "T", Value: 1 }] }],
    ["points", "address", "reading", "", { points: [{ address: 40001, reading: 1 }] }],
    ["data.tags", "name", "value", "", { data: { tags: [tag] } }],
    ["plcs[*].tags", "name,outer_name", "value", "", { plcs: [{ name: "a", tags: [tag] }] }],
    ["vals", "id", "val,cpu", "", { seq: 1, mdHashVer: 5, cpu: 3, vals: [{ id: "1", val: 4 }] }],
    ["list", "id", "val,msgCount", "t", { t, msgCount: 5, list: [{ id: "1", val: 4 }] }],
    ["Payload", "_key", "Value", "", { SequenceNumber: 4, Payload: { T: { Value: 2 } } }],
    ['["tag-list"]', "id", "val", "", { "tag-list": [{ id: "A", val: 4 }] }],
    ['a[*]["b.c"]', "id", "val", "", { a: [{ "b.c": [{ id: "A", val: 4 }] }] }],
    ["_tags", "id", "val", "", { _tags: [{ id: "A", val: 4 }] }],
    ["phases", "id", "v,q", "", { phases: [{ id: 1, v: 230.1, q: 12.5 }] }],
  ];
  for (const [each, by, values, time, ...messages] of cases) {
    const route = routeFor("plc/a", ...messages.map((message) => JSON.stringify(message)));
    const [rollup] = route.rollups;
    const times = Object.keys(route.columns).filter((name) => route.columns[name] === "TIMESTAMP");
    assert.deepEqual(
      [route.each, rollup.by.slice(1).join(), rollup.values.join(), times.join(), route.valid_if],
      [each, by, values, time, undefined],
    );
  }
  for (
    const details of [
      { temp: 21, weather: [{ id: 800, clouds: 3 }] },
      { temp: 21, more: { alarms: [tag] } },
      { data: "AQ==", rxInfo: [{ name: "roof", rssi: -70 }] },
      { Payload: { temp: 21 } },
      { temp: 21.5, alarms: [{ id: 7, val: 80 }] },
      { energy: 33.5, errors: [{ code: 7, value: 80 }, { code: 9 }] },
      { leak: false, seen_by: [{ name: "hall", distance: 2.5 }] },
      { state: "LOCK", users: [{ id: 1, pin_length: 4 }] },
      { temp: "21.5", hum: "40", wifi: [{ name: "ap", freq: 2412 }] },
      { SequenceNumber: 4, Payload: { temp: 21.5, door: "open" } },
    ]
  ) assert.equal(suggested("a", JSON.stringify(details)).each, undefined, JSON.stringify(details));
});

Deno.test("Kepware's q becomes valid_if, and unique has no time that two readings could share", () => {
  const { timestamp: now } = JSON.parse(KEPWARE);
  const keys = (q: unknown, t: number) => {
    const route = routeFor("a", JSON.stringify({ values: [{ id: "T", v: 1, q, t }] }));
    return [route.valid_if, route.unique, route.rollups[0].values];
  };
  assert.deepEqual(keys(false, now), [{ q: true }, ["_topic", "id", "t", "q"], ["v"]]);
  assert.deepEqual(keys(true, now / 1_000), [{ q: true }, undefined, ["v"]]);
  assert.deepEqual(keys(192, now), [undefined, undefined, ["v", "q"]]);
  for (const v of [1, null, ""]) {
    const body = { changed: [{ id: "T", v, q: false, t: now }] };
    const { each, valid_if, columns } = routeFor("a", JSON.stringify({ counter: 5, body }));
    assert.deepEqual([each, valid_if, columns.v], ["body.changed", { q: true }, "REAL"]);
  }
});

Deno.test("the rollup keeps the devices of one topic apart, and averages no identifier", () => {
  const [mac, eui, uuid] = [
    "A4:C1:38:0B:5E:ED",
    "0004a30b001c0530",
    "f81d4fae-7dec-11d0-a765-00a0c91e6bf6",
  ];
  const ids = (...all: unknown[]) => all.map((id) => ({ id }));
  const chirpstack = { deduplicationId: uuid, deviceInfo: { devEui: eui }, fCnt: 7, fPort: 2 };
  const cases: [by: string, topic: string, ...messages: object[]][] = [
    ["id,channel,model", "rtl_433/pi/events", { model: "Nexus-TH", id: 17, channel: 1 }],
    ["id,channel,model", "rtl_433/1/events", { model: "Nexus-TH", id: 17, channel: 1 }],
    ["channel,id,model", "a", ...[1, 2].map((channel) => ({ model: "WT450", id: 1, channel }))],
    ["id", "home/omg/BTtoMQTT", { id: mac }],
    ["", "home/omg/BTtoMQTT/A4C1380B5EED", { id: mac, model: "LYWSD03MMC" }],
    ["deviceInfo.devEui", "lora/up", chirpstack],
    ["", `application/1/device/${eui}/event/up`, chirpstack],
    ["sensorId", "a", { sensorId: 4, messageId: 81 }],
    ["sensor", "esp/attic", { device: "attic", sensor: "flow" }],
    ["device2", "lora/gateway", { device: "attic" }],
    ["id", "a", ...ids("freezer")],
    ["id", "a", ...ids(17, 203, 17)],
    ["", "a", ...ids(1, 2, 2, 3)],
    ["", "a", ...ids("msg-17")],
    ["", "a", { sensor: "open" }, { sensor: "closed" }, { sensor: "open" }],
    ["", "a", ...ids(...Array.from({ length: 20 }, (_, i) => `job-${i}`))],
    ["", "a", { id: uuid, model: "T1", msgid: 4, sequence_num: 2 }],
  ];
  for (const [expected, topic, ...messages] of cases) {
    const payloads = messages.map((fields) => JSON.stringify({ ...fields, humid: 40 }));
    const { columns, rollups: [{ by, values }] } = routeFor(topic, ...payloads);
    assert.deepEqual([by.slice(1).join(), values], [expected, ["humid"]], payloads[0]);
    assert.equal(columns.id === "TEXT", by.includes("id"), "the page groups by a text column id");
  }
  assert.deepEqual(routeFor("a", ...[5, 6, 5].map((n) => `{"sensor":${n}}`)).rollups[0].values, [
    "sensor",
  ]);
});

Deno.test("a measurement with the name of an identifier is averaged", () => {
  for (const name of ["station", "location", "node"]) {
    const payloads = [41.5, 42, 41.5].map((value) => JSON.stringify({ [name]: value, humid: 40 }));
    const [{ by, values }] = routeFor("a", ...payloads).rollups;
    assert.deepEqual([by.slice(1), values.sort()], [[], ["humid", name]]);
  }
});

Deno.test("a recent time of something else does not become the time of the rows", () => {
  const { timestamp: now } = JSON.parse(KEPWARE);
  assert.equal(suggested("a", `{"kw":1,"ts":${now}}`).columns.ts, "TIMESTAMP");
  const others = `{"kw":1,"boot_time":${now},"alarm":{"ts":${now}}}`;
  assert.deepEqual(suggested("a", others).columns, {
    kw: "REAL",
    boot_time: "REAL",
    "alarm.ts": "REAL",
  });
});

Deno.test("the filter covers the devices that send the same, and nothing of another kind", () => {
  const [reading, state] = ['{"celsius":20}', '{"state":"ON"}'];
  const cases: [filter: string, ...topics: [string, string][]][] = [
    ["home/+", ["home/hall", reading], ["home/status", "online"]],
    ["car/1/place", ["car/1/place", reading], ["car/1/speed", "20"]],
    ["home/+", ["home/hall", reading], ["home/bath", reading], ["home/bell", "ON"]],
    ["home/+/temperature", ["home/hall/temperature", reading], ["home/hall/humidity", reading]],
    ["+/light/top/state", ["hall/light/top/state", state], ["bath/light/top/state", state]],
    [
      "site/+/climate",
      ["site/a/climate", reading],
      ["site/a/relays", state],
      ["site/b/climate", reading],
    ],
    ["plant/+/+", ["plant/hall/kiln", reading], ["plant/yard/pump", reading]],
    ["z2m/up1/+", ["z2m/up1/a", state], ["z2m/up2/b", state], ["z2m/door/set", state]],
    ["zigbee2mqtt/+/availability", ["zigbee2mqtt/hall/availability", state]],
    ["zigbee2mqtt/bridge/devices", ["zigbee2mqtt/bridge/devices", "[]"]],
  ];
  for (const [filter, ...topics] of cases) {
    const [own, ...others] = topics.map(([topic, text]) => ({ topic, payload: bytes(text) }));
    const neighbours = others.filter(({ topic }) => isNeighbour(own.topic.split("/"), topic));
    assert.equal(siblingsOf(own, neighbours).filter, filter);
  }
});

Deno.test("a plot opens on what the device measures", () => {
  for (
    const names of [
      "battery humidity linkquality voltage temperature",
      "ENERGY.Total ENERGY.Today ENERGY.ApparentPower ENERGY.Power",
      "device_temperature energy power",
      "battery battery_low voltage contact",
      "ts seq battery",
      "usUnits extraAlarm1 outHumidity outTemp_C",
    ].map((text) => text.split(" "))
  ) assert.equal(names.toSorted(measuredFirst)[0], names.at(-1));
});

Deno.test("one failed reading does not change the suggested route", () => {
  for (const word of ["NaN", "-nan", "inf", '"nan"']) {
    assert.deepEqual(suggested("a", '{"c":21}', `{"c":${word}}`), { columns: { c: "REAL" } });
    assert.deepEqual(suggested("a", `{"c":${word}}`), { columns: { c: "REAL" } });
    assert.deepEqual(suggested("a", `[{"kw":${word}}]`), { each: "$", columns: { kw: "REAL" } });
  }
  assert.deepEqual(suggested("a", "21.5", "nan"), { columns: { payload: "REAL" } });
  assert.deepEqual(suggested("a", '{"payload":2}\0'), { columns: { payload: "REAL" } });
  assert.deepEqual(suggested("a", "offline", "21.5"), { columns: { payload: "REAL" } });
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
        "device",
        "",
        "温度",
      ],
    ),
  );
  const topic = fc.constantFrom(
    "a/b",
    "a b/é",
    "a/{b,c}",
    "a/{",
    "/a",
    "1",
    "a:b",
    "a/${env:X}",
    "meta/a",
    "saguin/a",
    "sqlite",
    "温度/a",
    "$a/b",
    "spBv1.0/{/a/b",
  );
  const payload = fc.object({ key, values: [fc.integer(), fc.string()], maxDepth: 3 });
  await fc.assert(
    fc.property(topic, payload, (topic, value) => void suggested(topic, JSON.stringify(value))),
    { seed: 30, numRuns: 40 },
  );
});

Deno.test("PostgreSQL takes every suggested name", () => {
  const main = "broker: {storage: {providers: {main: {url: 'postgresql://ada@localhost/site'}}}}\n";
  const accepts = (route) =>
    accepted(load(`${main}ingest: ${JSON.stringify({ routes: [route] })}`));
  for (const level of ["pg", "PG-stat", "1".repeat(36)]) {
    accepts(routeFor(`${level}/a`, '{"xmin": 1, "ctid": "a", "box": {"in": {"xmax": 2}}}'));
    accepts({ filter: "a", table: `${tableName([level], [], "_values")}_hourly` });
  }
});
