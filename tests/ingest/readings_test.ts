/** Several readings in one message become several rows. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { eachPathsOf } from "../../src/config/values/each_path.ts";
import { IngestedCopies } from "../../src/ingest/copies.ts";
import { TooManyRows } from "../../src/ingest/payloads/decoded.ts";
import { splitEach } from "../../src/ingest/payloads/each.ts";
import { decodeInflux } from "../../src/ingest/payloads/influx.ts";
import { jsonDocument } from "../../src/ingest/payloads/json.ts";
import { decodeSenml } from "../../src/ingest/payloads/senml.ts";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { Births } from "../../src/ingest/payloads/sparkplug_births.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import { WaitingEntries } from "../../src/storage/database/writes/waiting_entries.ts";
import { storeRows } from "../../src/storage/notes/rows.ts";
import { findings, LEAST, load } from "../config/support.ts";
import { message, STORES } from "../storage/conformance/subject.ts";
import { testProvider } from "../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { IngestPlant } from "./plant.ts";
import { assertReadings } from "./readings.ts";
import {
  fields,
  INT16,
  PROPERTY_SET,
  PROPERTY_SETS,
  sparkplug,
  STRING,
  TEMPLATE,
} from "./sparkplug.ts";

const NOW = Date.UTC(2026, 6, 1, 10);

function each(path: string, payload: string): string[] {
  const whole = { docs: [jsonDocument(Buffer.from(payload))] };
  const { docs, others, faults } = splitEach(whole, eachPathsOf(path)!, "t", []);
  return [...docs, ...others!, ...faults!.map(({ kind }) => kind)];
}

Deno.test("N27, N29 several readings become rows, and births outlive a kill", () =>
  assertReadings());

Deno.test("N9, N27 a message that the database refuses leaves none of its rows", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: a, table: t, each: $, columns: {payload: REAL}}]",
  });
  plant.sql(
    "CREATE TRIGGER no BEFORE INSERT ON t WHEN new.payload = 3 BEGIN SELECT raise(ABORT, 'no'); END",
  );
  await assert.rejects(plant.publish([["a", [...Array(100).fill(1), 3]]]));
  await plant.publish([["a", [4, 5]]]);
  assert.deepEqual(plant.sql("SELECT payload FROM t").flatMap(Object.values), [4, 5]);
});

Deno.test("N27 a decoder stops at 16 MiB, and the payload is kept as it came", async () => {
  await using plant = await IngestPlant.start({
    limits: "max_message_size: 20MiB",
    ingest: "routes: [{filter: spBv1.0/#, table: t, payload: sparkplug}, " +
      "{filter: text, table: texts, payload: text, columns: {payload: TEXT}}]",
  });
  const bitArray = (name: string, bytes: number) => {
    const packed = Buffer.alloc(4 + bytes, 0x5a);
    packed.writeUInt32LE(8 * bytes);
    return fields({ 1: name, 4: 32, 16: packed });
  };
  const template = fields({ 2: fields({ 2: 1, 10: 1 }) });
  const expanding = [
    fields({ 2: bitArray("one", 1_000_000) }),
    fields({ 2: Array.from({ length: 10 }, (_, i) => bitArray(`${i}`, 100_000)) }),
    // Every instance repeats the long name that the birth gives to its member.
    fields({ 2: Array(200).fill(fields({ 1: "T", 18: template })) }),
  ];
  const members = [{ name: "x".repeat(100_000), alias: 1 }];
  await plant.publish([
    ["spBv1.0/g/NBIRTH/n", sparkplug(NOW, { name: "T", template: { members } })],
    ["spBv1.0/g/NDATA/n", fields({ 2: bitArray("small", 1) })],
    ...expanding.map((payload) => ["spBv1.0/g/NDATA/n", payload] as const),
    ["text", new Uint8Array(3 << 20)],
    ["text", Buffer.alloc(17 << 20, "a line\n")],
  ]);
  const [, small, ...kept] = plant.sql("SELECT doc FROM t ORDER BY _id")
    .map(({ doc }) => JSON.parse(`${doc}`));
  assert.deepEqual(small.metrics.small.map(Number), [0, 1, 0, 1, 1, 0, 1, 0]);
  const asItCame = expanding.map((payload) => Buffer.from(payload).toString("base64"));
  assert.deepEqual(kept.map(({ payload_b64 }, i) => payload_b64 === asItCame[i]), [
    true,
    true,
    true,
  ]);
  const texts = plant.sql(
    "SELECT length(payload) AS text, length(doc ->> 'payload_b64') AS kept FROM texts ORDER BY _id",
  );
  assert.deepEqual(texts, [{ text: null, kept: 4 << 20 }, { text: 17 << 20, kept: null }]);
  for (const table of ["t", "texts"]) {
    assert.match((await plant.request(`ingest/${table}/misfits`)).body, /too_many_rows/);
  }
});

Deno.test("N27 small messages with many rows make the provider stop its publishers", () => {
  const decoder = { decode: () => ({ docs: Array(10_000).fill("{}") }) };
  const copies = new IngestedCopies(undefined, undefined, message("a", "[]"), []);
  copies.enter({ table: 0, decoder });
  const waiting = new WaitingEntries();
  while (waiting.accepting) waiting.add(copies.bytes);
  assert.ok(waiting.entries * copies.rows.length <= 50_000);
});

Deno.test("N27 each gives the documents that the manual shows", () => {
  const page = Deno.readTextFileSync(new URL("../../rfcs/manual/payloads.md", import.meta.url));
  const rows = [...page.matchAll(/^\| `(.+?)` \| `([{[].+?)` \| `(\{.+)` \|$/gm)];
  assert.equal(rows.length, 6);
  for (const [, path, payload, docs] of rows) {
    assert.deepEqual(each(path, payload), docs.split("`, `"));
  }
});

Deno.test("N27 each keeps spellings and the values beside a NaN, and reports a missing array", () => {
  for (
    const [path, payload, ...wanted] of [
      ["a.b", '{"a": {"b": [ {"v": 2024.10} ], "n": 1e3}}', '{"v":2024.10,"a":{"n":1e3}}'],
      ["$", '[{"v":NaN},{"v":2}]\0', '{"v":"NaN"}', '{"v":2}'],
      ["[*].v[*]", '[{"v":[1]},{"v":[{},null]}]', '{"payload":1}', "{}", '{"payload":null}'],
      ["v", '{"v":[]}', '{"v":[]}'],
      ["v", '{"v":1}', '{"v":1}', "no_array"],
    ]
  ) assert.deepEqual(each(path, payload), wanted);
  assert.equal(each("$", JSON.stringify(Array(10_000).fill(0))).length, 10_000);
  const wide = JSON.stringify({ note: "x".repeat(100_000), v: Array(200).fill(0) });
  assert.throws(() => each("v", wide), TooManyRows);
  const route = "{filter: a, table: t, each: v, payload: text}";
  assert.match(`${findings(load(`${LEAST}ingest: {routes: [${route}]}`))}`, /does not go with/);
});

Deno.test("N27 each gives one valid document for any item", async () => {
  const key = fc.constantFrom("a", "payload", "__proto__", '"', "é");
  const object = fc.dictionary(key, fc.jsonValue({ maxDepth: 2 }));
  const holds = fc.property(object, fc.array(object, { minLength: 1 }), (outer, items) => {
    const docs = each("v", JSON.stringify({ ...outer, v: items }, null, 1));
    const wanted = items.map((item) => JSON.parse(JSON.stringify({ ...outer, ...item })));
    assert.deepEqual(docs.map((doc) => JSON.parse(doc)).map(({ _outer, ...row }) => row), wanted);
  });
  await fc.assert(holds, { seed: 1, numRuns: 200 });
});

Deno.test("N27 SenML records are resolved, in JSON and in CBOR", () => {
  const read = (pack: string | Uint8Array) =>
    decodeSenml(Buffer.from(pack), "t", NOW).docs.map((doc) => JSON.parse(doc));
  const t = NOW / 1000;
  assert.deepEqual(
    read(
      '[{"bn":"a/","bv":0.1,"bu":"V"},{"n":"x","v":0.2,"t":-5},{"n":"on","vb":true},' +
        '{"bn":"b","bt":1.7e9,"bv":0,"t":0.25,"v":"off"}]',
    ),
    [
      { n: "a/x", u: "V", v: 0.3, t: t - 5 },
      { n: "a/on", u: "V", vb: true, t },
      { n: "b", u: "V", v: "off", t: 1_700_000_000.25 },
    ],
  );
  assert.deepEqual(read(Buffer.from("82a32161610061620207a20061630842fbff", "hex")), [
    { n: "ab", v: 7, t },
    { n: "ac", vd: "-_8", t },
  ]);
  assert.deepEqual(read('[{"bt":"1.7e9","bu":null,"bv":NaN,"v":1},{"bv":0,"v":2}]'), [
    { v: "NaN + 1", t: 1.7e9 },
    { v: 2, t: 1.7e9 },
  ]);
  for (const pack of ['{"v":1}', "[1]", '[{"bt":[]}]', '[{"bver":11}]', '[{"v":1,"x_":1}]']) {
    assert.throws(() => read(pack), /SenML/);
  }
});

Deno.test("N27 line protocol keeps escapes, types and digits, and survives any text", async () => {
  const read = (text: string) => decodeInflux(Buffer.from(text), "t", NOW);
  const text = '\ufeff# note\r\na\\,b,k\\==v\\ 1 s="x, \\"y\\"\nz",n=18446744073709551615u,b=F,' +
    "f=-.50,g=NaN -1\r\n\r\nm v=1\0";
  assert.deepEqual(read(text).docs, [
    '{"measurement":"a,b","tags":{"k=":"v 1"},"fields":{"s":"x, \\"y\\"\\nz",' +
    '"n":18446744073709551615,"b":false,"f":-0.50,"g":"NaN"},"timestamp":-1}',
    `{"measurement":"m","tags":{},"fields":{"v":1},"timestamp":${NOW}000000}`,
  ]);
  assert.deepEqual(read("m v=1,5\nm v=on").others, ['{"payload":"m v=1,5\\nm v=on"}']);
  assert.equal(read("m v=1\rbad\rm v=2\r").docs.length, 2);
  const parts = fc.constantFrom(
    "m",
    " ",
    ",",
    "=",
    "v=",
    "01",
    "i",
    ".",
    "e",
    '"',
    "\\",
    "\n",
    "-",
  );
  const holds = fc.property(fc.array(parts, { maxLength: 12 }), (parts) => {
    const { docs, others } = read(`m v=${parts.join("")}`);
    assert.ok([...docs, ...others!].map((doc) => JSON.parse(doc)).length > 0);
  });
  await fc.assert(holds, { seed: 1, numRuns: 2000 });
});

Deno.test("nested property sets, template parameters and commands are kept", () => {
  const set = (key: string, value: Uint8Array) => fields({ 1: key, 2: value });
  const name = set("name", fields({ 1: STRING, 8: "high" }));
  const payload = sparkplug(
    NOW,
    { name: "A", int: 1, properties: set("alarm", fields({ 1: PROPERTY_SET, 9: name })) },
    { name: "B", properties: set("all", fields({ 1: PROPERTY_SETS, 10: fields({ 1: name }) })) },
    { name: "C", template: { members: [], parameters: [fields({ 1: "p", 2: INT16, 3: -2 })] } },
  );
  const { others } = decodeSparkplug(payload, "spBv1.0/g/NCMD/n", {
    remember: () => assert.fail(),
    of: () => undefined,
  });
  const { metrics, commands, details: [a, b, c] } = JSON.parse(others![0]);
  assert.deepEqual([metrics, commands.A], [{}, 1]);
  assert.deepEqual(a.properties, { alarm: { name: "high" } });
  assert.deepEqual(b.properties, { all: [{ name: "high" }] });
  assert.deepEqual(c.template.parameters, { p: -2 });
});

Deno.test("N29 a full store of births drops silent nodes, and a failed write is repeated", async () => {
  const { directory, database } = temporaryPlace();
  const { provider, stop } = testProvider(database);
  await provider.open(STORES);
  const lines: string[] = [];
  const log = new LogfmtLog("broker", "warn", systemClock, (line) => void lines.push(line));
  const open = () => Births.open(provider, log, 5000);
  let births = await open();
  const send = async (topic: string, payload: Uint8Array) => {
    const { docs } = decodeSparkplug(payload, `spBv1.0/g/${topic}`, births);
    births.writesFor(`spBv1.0/g/${topic}`)?.failed();
    const writes = births.writesFor(`spBv1.0/g/${topic}`);
    if (writes !== undefined) await storeRows(provider, writes.rows);
    return JSON.parse(docs[0]).metrics;
  };
  try {
    // Only the node's definition of the template has the type of the member.
    const template = { members: [{ name: "Temp", type: INT16 }], definition: 1 as const };
    const birth = sparkplug(NOW, { name: "Cold", alias: 1, type: TEMPLATE, template });
    const instance = { ref: "Cold", members: [{ name: "Temp", int: -19 }] };
    const data = sparkplug(NOW, { name: "F", template: instance });
    await send("NBIRTH/kiln", birth);
    for (let i = 0; i < 30; i++) {
      await send(`NBIRTH/n${i}`, birth);
      assert.deepEqual(await send("DDATA/kiln/d", data), { F: { Temp: -19 } });
    }
    assert.match(lines[0], /too many Sparkplug births.*NBIRTH\/n0/);
    births.close();
    births = await open();
    assert.deepEqual(await send("DDATA/kiln/d", data), { F: { Temp: -19 } });
    assert.equal(births.of("spBv1.0/g/n0"), undefined);
    assert.ok(provider.latest("$saguin/births").size() < 12);
  } finally {
    births.close();
    await stop();
    Deno.removeSync(directory, { recursive: true });
  }
});
