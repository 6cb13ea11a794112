/** What payloads and topics come to in columns. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DatabaseSync } from "node:sqlite";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { writeOut } from "../../src/config/output.ts";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { cellMaker } from "../../src/storage/postgresql/tables/cells.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { RowValues } from "../../src/storage/tables/column_values.ts";
import { accepted, findings, LEAST, load } from "../config/support.ts";
import { IngestPlant } from "./plant.ts";

const route = (keys: string) =>
  load(`${LEAST}ingest:\n  routes:\n  - {filter: a/+/+, table: t, ${keys}}\n`);
const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex");

/** The value of the one column, on which SQLite, the broker's own reading and the printed configuration agree. */
function held(keys: string, document: unknown, topic = "a/b/c"): unknown {
  const loading = route(keys);
  const { tables } = accepted(loading).ingest!;
  assert.ok("settings" in loading);
  assert.deepEqual(accepted(load(writeOut(loading.settings))).ingest!.tables, tables);
  using database = new DatabaseSync(":memory:");
  createIngestTables(database, tables);
  database.prepare("INSERT INTO t (_topic, _received_at, doc) VALUES (?, 0, ?)").run(
    topic,
    JSON.stringify(document),
  );
  const [column] = columnsOf(tables[0]);
  const { x } = database.prepare("SELECT x FROM t").get()!;
  assert.equal(
    new RowValues(topic, JSON.stringify(document)).cell(column),
    x,
    JSON.stringify(document),
  );
  createIngestTables(database, [{ name: "t", columns: new Map(), index: [] }]);
  assert.throws(() => database.prepare("SELECT x FROM t"), /no such column/);
  return x;
}

Deno.test("a column comes from any key, an item of an array, or a level of the topic", () => {
  const document = { "Größe": { "a-b": [1, { "c.d": 2 }] }, "it's 1/2": 3, payload: [4] };
  const paths = {
    "Größe.a-b[0]": 1,
    'Größe.a-b[1]["c.d"]': 2,
    "it's 1/2": 3,
    "[0]": 4,
    "payload.length": null,
  };
  for (const [from, value] of Object.entries(paths)) {
    assert.equal(
      held(`columns: {x: {type: REAL, from: ${JSON.stringify(from)}}}`, document),
      value,
    );
  }
  for (const level of ["007", "", 'a"\\', "ü😀"]) {
    assert.equal(held("levels: {x: 2}", {}, `a/${level}/c`), level);
  }
  assert.equal(held("levels: {x: 3}", {}, "a/b"), null);
  for (
    const [keys, says] of [
      ["levels: {x: 4}", /write a level from 1 to 3/],
      ["levels: {x: 1}, columns: {X: REAL}", /would be column X/],
      ["columns: {x: {type: REAL, from: a..b}}", /is no path/],
      ["columns: {x: {from: a}}", /has no type/],
      ["columns: {x: {type: TEXT, decimal: comma}}", /goes with REAL or INTEGER/],
    ] as const
  ) assert.match(findings(route(keys)).join(), says);
});

Deno.test("numbers and times have one form, and what is neither is NULL", () => {
  const numbers = ["30,90", "30.9", 30.9, "1.234,5", "1,2,3", [1, 2], ","];
  assert.deepEqual(numbers.map((x) => held("columns: {x: {type: REAL, decimal: comma}}", { x })), [
    30.9,
    30.9,
    30.9,
    null,
    null,
    null,
    null,
  ]);
  const ms = Date.UTC(2026, 0, 2, 3, 4, 5, 600);
  const time = (x: unknown) => held("columns: {x: TIMESTAMP}", { x });
  for (
    const x of [
      ms,
      ms / 1000,
      ms * 1000,
      ms * 1e6,
      `${ms}`,
      "2026-01-02T03:04:05.6Z",
      "2026-01-02t03:04:05.600999z",
      "2026-01-02 08:34:05.60+05:30",
    ]
  ) {
    assert.equal(time(x), ms, String(x));
  }
  assert.equal(time("2026-01-01T22:04:05-05:00"), ms - 600);
  for (
    const x of [
      "now",
      "2026-02-30T00:00:00Z",
      "2026-01-02T03:04:05",
      "2026-01-02T24:00:00Z",
      "2026-01-02T03:04:05.Z",
      0,
      -5,
      true,
      [ms],
      1e300,
    ]
  ) {
    assert.equal(time(x), null, String(x));
  }
});

Deno.test("binary, text, CBOR and Sparkplug B become documents, and misfits are counted", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes:\n" +
      ["binary", "text", "cbor"].map((kind) => `- {filter: ${kind}, table: t, payload: ${kind}}\n`)
        .join("") +
      "- {filter: '+', table: t, columns: {a: REAL}}\n" +
      "- {filter: spBv1.0/#, table: s, payload: sparkplug, columns: {metrics.T: REAL, metrics.n: INTEGER, timestamp: TIMESTAMP}}",
  });
  // Most of the CBOR is from appendix A of RFC 8949.
  const cases = [
    ["binary", "3132", '{"payload_b64":"MTI="}'],
    ["binary", "00c8", '{"payload_b64":"AMg="}'],
    ["text", "3132", '{"payload":"12"}'],
    ["cbor", "bf61610161629f0203ffff", '{"a":1,"b":[2,3]}'],
    ["cbor", "a201020304", '{"1":2,"3":4}'],
    ["cbor", "c249010000000000000000", '{"payload":18446744073709551616}'],
    [
      "cbor",
      "85 c11a514b67b0 c48221196ab3 f93e00 f97e00 4401020304",
      '{"payload":[1363896240,273.15,1.5,null,"AQIDBA=="]}',
    ],
    ["cbor", "a1 6161 6141", '{"a":"A"}'],
    ["cbor", "9affffffff00", '{"payload_b64":"mv////8A"}'],
    ["cbor", "81".repeat(90_000), `{"payload_b64":"${"gYGB".repeat(30_000)}"}`],
  ];
  await plant.publish(cases.map(([topic, bytes]) => [topic, hex(bytes)]));
  assert.deepEqual(
    plant.sql("SELECT doc FROM t").map(({ doc }) => doc),
    cases.map(([, , doc]) => doc),
  );
  assert.deepEqual(
    (await plant.request("/metrics")).body.match(/^saguin_ingest_misfits.*/gm)!.sort(),
    [
      'saguin_ingest_misfits_total{table="t",column="a"} 1',
      'saguin_ingest_misfits_total{table="t",column="doc"} 2',
    ],
  );
  // The birth has a Float T with alias 1 and an Int32 n with alias 2; the data has only aliases and values.
  await plant.publish([[
    "spBv1.0/g/DBIRTH/e/d",
    hex("0864 120c 0a0154 1001 2009 656666aa41 1209 0a016e 1002 2003 5000"),
  ]]);
  await plant.broker.kill();
  await plant.broker.startAgain();
  const data = hex("0865 1207 1001 650000c03f 1208 1002 50feffffff0f");
  await plant.publish([["spBv1.0/g/DDATA/e/d", data], ["spBv1.0/g/DDATA/e/other", data]]);
  assert.deepEqual(plant.sql("SELECT timestamp, metrics_T, metrics_n FROM s").map(Object.values), [
    [null, 21.3, 0],
    [null, 1.5, -2],
    [null, null, null],
  ]);
});

Deno.test("the packed arrays of Sparkplug B become arrays", () => {
  const payload = hex(
    "120c 0a0169 2017 820104ffff0200  120d 0a0162 2020 82010503000000a0  120c 0a0173 2021 82010461006200",
  );
  const noBirths = { remember() {}, of: () => undefined };
  const { metrics } = JSON.parse(decodeSparkplug(payload, "spBv1.0/g/NBIRTH/e", noBirths).docs[0]);
  assert.deepEqual(metrics, { i: [-1, 2], b: [true, false, true], s: ["a", "b"] });
});

Deno.test("new columns need no ALTER TABLE, and give the same table as at a first start", () => {
  const tablesWith = (columns: string) => accepted(route(`columns: {${columns}}`)).ingest!.tables;
  const schemaAfter = (...starts: string[]) => {
    using database = new DatabaseSync(":memory:");
    const prepare = database.prepare.bind(database);
    database.prepare = (sql) => (assert.doesNotMatch(sql, /ADD COLUMN/), prepare(sql));
    for (const columns of starts) {
      createIngestTables(database, tablesWith(columns));
      database.exec(`INSERT INTO t (_topic, _received_at, doc) VALUES ('a', 0, '{"z": 7}')`);
    }
    assert.equal(database.prepare("SELECT z FROM t").get()!.z, 7);
    assert.equal(database.prepare("PRAGMA integrity_check").get()!.integrity_check, "ok");
    return database.prepare("SELECT sql FROM sqlite_schema").all();
  };
  const all = "x: TEXT, y: TIMESTAMP, z: REAL";
  assert.deepEqual(schemaAfter("x: TEXT", all), schemaAfter(all));
});

Deno.test("long integers keep their digits for PostgreSQL, with one parse of the document", () => {
  const [table] = accepted(route("columns: {a: INTEGER, b: INTEGER, c: TEXT, d: INTEGER}")).ingest!
    .tables;
  const doc = String.raw`{"s":"\\\" 12345678901234567890\\","a":9007199254740993,` +
    `"b":-9007199254740995,"c":123456789012345678901234,"d":1e20}`;
  const { parse } = JSON;
  let parses = 0;
  JSON.parse = (...given) => (parses++, parse(...given));
  try {
    assert.deepEqual(cellMaker(table)("a/b/c", doc), [
      "9007199254740993",
      "-9007199254740995",
      "123456789012345678901234",
      1e20,
    ]);
  } finally {
    JSON.parse = parse;
  }
  assert.equal(parses, 1);
});
