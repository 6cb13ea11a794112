/** A value that its sender marks as bad is no reading. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { withInvalidValues } from "../../src/ingest/payloads/invalid_values.ts";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { ValidityTest } from "../../src/ingest/payloads/valid_if.ts";
import { suggestColumns } from "../../src/operations/topics/suggested_columns.ts";
import { RowValues } from "../../src/storage/tables/column_values.ts";
import { documentOf } from "../../src/storage/tables/document.ts";
import { accepted, findings, LEAST, load } from "../config/support.ts";
import { runToEnd } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { IngestPlant } from "./plant.ts";
import { assertQuality, quality } from "./quality.ts";
import { fields, INT32, sparkplug } from "./sparkplug.ts";

const loaded = (keys: string) => load(`${LEAST}ingest: {routes: [{filter: a, table: t, ${keys}}]}`);

function testOf(keys: string) {
  const { routes: [route], tables: [table] } = accepted(loaded(keys)).ingest!;
  return { test: new ValidityTest(route, table), table };
}

Deno.test("N82, N83 a value of bad quality is in no column, figure or alert", () =>
  assertQuality());

Deno.test("N82 quality covers members, whole templates and each sample of a metric", () => {
  const rows = (type: string, ...metrics: Parameters<typeof sparkplug>[1][]) => {
    const births = { remember() {}, of: () => undefined };
    const { docs, others = [] } = decodeSparkplug(sparkplug(9, ...metrics), `s/${type}/n`, births);
    return [...docs, ...others];
  };
  const values = (doc: string) => {
    const { metrics, commands, _invalid } = JSON.parse(doc);
    return [commands ?? metrics, _invalid?.metrics];
  };
  const of = (name: string, int: number, code: number) => ({
    name,
    int,
    properties: quality(code),
  });
  const members = [of("a", 1, 0), of("b", 2, 192)];
  const [birth] = rows(
    "NBIRTH",
    of("Stale", 3, 500),
    { name: "Part", template: { members } },
    { name: "Whole", properties: quality(0), template: { members } },
  );
  assert.deepEqual(values(birth), [
    { Stale: 3, Part: { a: null, b: 2 }, Whole: null },
    { Part: { a: 1 }, Whole: { a: 1, b: 2 } },
  ]);
  assert.deepEqual(values(withInvalidValues(birth)), [
    { Stale: 3, Part: { a: 1, b: 2 }, Whole: { a: 1, b: 2 } },
    undefined,
  ]);
  const samples = [{ ...of("T", 5, 0), at: 1, historical: 1 as const }, of("T", 6, 192)];
  assert.deepEqual(rows("NDATA", ...samples).map(values), [
    [{ T: null }, { T: 5 }],
    [{ T: 6 }, undefined],
  ]);
  assert.deepEqual(rows("NCMD", of("T", 5, 0)).map(values), [[{ T: 5 }, undefined]]);
});

Deno.test("N82 a quality with bit 31 set is bad, in whatever type and width it comes", () => {
  const [INT64, UINT32, UINT64, DOUBLE] = [4, 7, 8, 10];
  const varint = (n: bigint): number[] =>
    n < 128n ? [Number(n)] : [Number(n % 128n) + 128, ...varint(n / 128n)];
  const whole = (field: number, bits: number) => (code: number) => [
    field * 8,
    ...varint(BigInt.asUintN(bits, BigInt(code))),
  ];
  const double = (code: number) => [6 * 8 + 1, ...new Uint8Array(Float64Array.of(code).buffer)];
  const forms = [undefined, INT32, INT64, UINT32, UINT64].flatMap((type) =>
    [whole(3, 32), whole(3, 64), whole(4, 32), whole(4, 64)].map((write) => ({ type, write }))
  ).concat({ type: DOUBLE, write: double });
  const bad = [0, -2147483126, -(2 ** 31), 0xC0000300 | 0, -1];
  const good = [192, 500, 0x40000100, 2 ** 31 - 1];
  for (const [n, { type, write }] of forms.entries()) {
    for (const code of [...bad, ...good]) {
      const value = Uint8Array.of(...fields({ 1: type }), ...write(code));
      const properties = fields({ 1: "Quality", 2: value });
      const payload = sparkplug(
        9,
        { name: "T", int: 5, properties },
        { name: "Part", template: { members: [{ name: "a", int: 5, properties }] } },
        { name: "Whole", properties, template: { members: [{ name: "a", int: 5 }] } },
      );
      const { docs } = decodeSparkplug(payload, "s/NDATA/n", { remember() {}, of() {} });
      const all = { T: 5, Part: { a: 5 }, Whole: { a: 5 } };
      const expected = bad.includes(code)
        ? [{ T: null, Part: { a: null }, Whole: null }, all]
        : [all, undefined];
      const { metrics, _invalid } = JSON.parse(docs[0]);
      assert.deepEqual([metrics, _invalid?.metrics], expected, `${code} in form ${n}`);
    }
  }
});

Deno.test("N82 a suggested table has a column for a metric that is bad at its birth", () => {
  const payload = sparkplug(9, { name: "Temp", int: 0, properties: quality(0) });
  const birth = { topic: "spBv1.0/g/NBIRTH/n", payload, atMs: 9 };
  const { values } = suggestColumns("spBv1.0/#", [birth], []);
  assert.deepEqual(values, ["metrics.Temp"]);
});

Deno.test("N83 every tested key must have its value, in any spelling, or be absent", () => {
  const { test } = testOf("valid_if: {q: true, s.code: 192, 'm[0]': Good}");
  const isValid = (value: object) => test.invalidated(JSON.stringify(value)) === undefined;
  const good = [{}, { q: null }, { q: 1 }, { q: "TRUE", s: { code: "192.0" }, m: ["Good", 1] }];
  assert.deepEqual(good.filter(isValid), good);
  const bad = [{ q: false }, { q: "" }, { q: [1] }, { q: true, s: { code: 0 } }, { m: ["Bad"] }];
  assert.deepEqual(bad.filter(isValid), []);
});

Deno.test("N83 an invalid row keeps the spared columns, loses no text, and has no other value", async () => {
  const { test, table } = testOf(
    "valid_if: {q: true}, unique: [a.b], rollups: [{table: r, time: c, values: [b]}], columns: " +
      "{q: TEXT, a.b: TEXT, c: INTEGER, t: {type: TIMESTAMP, from: 'b[1].a'}, " +
      "b: {type: REAL, from: 'b[0]'}, a.c: TEXT, u: {type: TEXT, from: 'b[1].c'}, payload: TEXT}",
  );
  const { object } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("1782900000.10", "12345678901234567890", '"x"', "null", "NaN"),
      fc.array(tie("value"), { maxLength: 3 }).map((items) => `[${items.join(", ")}]`),
      tie("object"),
    ),
    object: fc.subarray(["a", "b", "c", "_invalid", "__proto__"]).chain((keys) =>
      fc.tuple(...keys.map((key) => tie("value").map((value) => `"${key}": ${value}`)))
    ).map((members) => `{${members}}`),
  }));
  const property = fc.property(object, (text) => {
    const payload = `{"q":false${text === "{}" ? "" : ","}${text.slice(1)}`;
    const { doc } = documentOf(new TextEncoder().encode(payload));
    const stored = test.invalidated(doc)!;
    assert.ok(stored.includes(doc));
    assert.deepEqual(JSON.parse(withInvalidValues(stored)), JSON.parse(doc));
    for (const { name, source } of columnsOf(table)) {
      const isSpared = ["q", "a_b", "c", "t"].includes(name);
      const [before, after] = [doc, stored].map((each) => new RowValues("a", each).text(source));
      assert.equal(after, isSpared ? before : null, name);
    }
  });
  await fc.assert(property, { seed: 83, numRuns: 500 });
});

Deno.test("N83 the check refuses a valid_if that cannot work", () => {
  for (
    const [keys, says] of [
      ["valid_if: true", /valid_if.*a mapping/],
      ["valid_if: {q: [1, 2]}", /valid_if\.q is not a text/],
      ["valid_if: {'a..b': 1}", /valid_if\.a\.\.b is no path into a payload/],
      ["valid_if: {q: 1}, payload: sparkplug", /valid_if does not go with payload: sparkplug/],
    ] as const
  ) assert.match(findings(loaded(keys)).join(), says);
});

Deno.test("N83 an import leaves out the values that its route finds invalid", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: a, table: t, columns: {v: REAL}, valid_if: {s.q: true}}, " +
      "{filter: b, table: t, retention_period: none}]",
  });
  await plant.broker.stop();
  const file = `${plant.broker.directory}/old.csv`;
  const lines = ["a,1,true", "a,2,FALSE", "a,3,", "b,4,false"];
  Deno.writeTextFileSync(
    file,
    ["time,topic,v,S.Q", ...lines.map((line, i) => `2026-03-01T14:00:0${i}Z,${line}`)].join("\n"),
  );
  const args = [
    "--import",
    file,
    "--table",
    "t",
    "--config",
    `${plant.broker.directory}/saguin.yaml`,
  ];
  const run = await runToEnd(args);
  assert.equal(run.code, 0, run.stderr);
  assert.deepEqual(plant.sql("SELECT v FROM t ORDER BY _id").map(({ v }) => v), [1, null, 3, 4]);

  Deno.writeTextFileSync(file, "m,topic=a,s_q=false v=5 1772373700000000000\n");
  await runToEnd(args);
  assert.deepEqual(plant.sql("SELECT v FROM t WHERE _id = 5"), [{ v: null }]);
  // After a start, the page has the last message as it was sent.
  await plant.broker.startAgain();
  const last = async () => (await plant.request("messages/last?topic=a", "GET", "viewer")).body;
  await until("the topic's last message", async () => (await last()).includes('["v",5]'));
  assert.doesNotMatch(await last(), /_invalid/);
});
