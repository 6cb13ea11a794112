/** A value is stored right, or it is counted as a misfit. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { RowValues } from "../../src/storage/tables/column_values.ts";
import { documentOf } from "../../src/storage/tables/document.ts";
import { timeOfText } from "../../src/storage/tables/times.ts";
import { matches } from "../../src/topics/filter.ts";
import { accepted, findings, LEAST, load } from "../config/support.ts";
import { examples } from "../manual/pages.ts";
import { STORES } from "../storage/conformance/subject.ts";
import { testProvider } from "../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { assertAnswers } from "./answers.ts";
import { assertEarlyTimes, assertOneSearch, onSqlite } from "./wrong_clocks.ts";
import { checkSamples, SAMPLE_TABLES, tablesOf } from "./devices.ts";
import { EVERY_KIND, jsonValue } from "./odd_values.ts";
import { assertPaths } from "./paths.ts";
import { IngestPlant, readings } from "./plant.ts";

Deno.test("the payloads of real devices give the right columns or a named misfit", async () => {
  const { directory, database } = temporaryPlace();
  const file = testProvider(database, { ingest: SAMPLE_TABLES });
  await file.provider.open(STORES);
  try {
    await checkSamples(file.provider);
  } finally {
    await file.stop();
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("SQLite and the broker compute the same cells from any value", async () => {
  const [table] = tablesOf([EVERY_KIND]);
  using database = new DatabaseSync(":memory:");
  // An indexed column has another expression, so the test has each kind of number column twice.
  const indexed = { ...table, name: "t1", index: ["c0", "c1", "c2", "c3"] };
  createIngestTables(database, [table, indexed]);
  const columns = columnsOf(table);
  const inserts = ["t0", "t1"].map((name) =>
    database.prepare(
      `INSERT INTO ${name} (_topic, _received_at, doc) VALUES ('d', 0, ?) RETURNING *`,
    )
  );
  for (const insert of inserts) insert.setReadBigInts(true);
  const agree = fc.property(jsonValue, (value) => {
    const doc = `{"x": ${value} }`;
    const row = new RowValues("d", doc);
    for (const stored of inserts.map((insert) => insert.get(doc)!)) {
      for (const column of columns) {
        const cell = stored[column.name];
        assert.ok(
          row.cell(column) == (typeof cell === "bigint" ? Number(cell) : cell),
          column.name,
        );
      }
    }
  });
  const rare = ['"\\t-5"', '" -05.5"', '"-.5"', '"-5.e1"', "0.0001000000000000000055511151e5"];
  await fc.assert(agree, { seed: 1, numRuns: 3000, examples: rare.map((value) => [value]) });
  const ended = '{"x":"21.5\\u0000"}';
  assert.equal(inserts[0].get(ended)!.c1, 21.5);
  assert.equal(new RowValues("d", ended).cell(columns[1]), 21.5);
});

Deno.test("a column keeps its values and its views when it gains and loses an index", () => {
  const [table] = tablesOf(["n: REAL, s: TEXT"]);
  using database = new DatabaseSync(":memory:");
  createIngestTables(database, [table]);
  database.exec(`CREATE VIEW mine AS SELECT n, hex(s) AS s FROM t0;
    INSERT INTO t0 (_topic, _received_at, doc) VALUES ('d', 0, '{"n":"-2.5","s":"a\\u0000b"}')`);
  for (const index of [[], ["n", "s"], []]) {
    createIngestTables(database, [{ ...table, index }]);
    assert.deepEqual({ ...database.prepare("SELECT * FROM mine").get() }, { n: -2.5, s: "610062" });
    assert.equal(database.prepare("PRAGMA integrity_check").get()!.integrity_check, "ok");
  }
});

Deno.test("a time without an offset is read in the column's zone", () => {
  for (const timeZone of ["America/St_Johns", "Australia/Lord_Howe", "Africa/Casablanca"]) {
    let at: Temporal.ZonedDateTime | null = new Temporal.ZonedDateTime(0n, timeZone);
    while ((at = at.getTimeZoneTransition("next")) !== null && at.year < 2100) {
      for (const minutes of [-61, -1, 0, 29, 60]) {
        const local = at.toPlainDateTime().add({ minutes });
        const wanted = local.toZonedDateTime(timeZone).epochMilliseconds;
        assert.equal(timeOfText(local.toString(), { timeZone }), wanted, `${timeZone} ${local}`);
      }
    }
  }
});

Deno.test("a repaired payload is valid JSON and keeps its original text", async () => {
  const parts = ['{"a":', '"payload":', '"b":', "[", "]", "{", "}", ",", "NaN", "-inf", "1", '"'];
  const texts = fc.array(fc.constantFrom(...parts, "\0", "\\", "\n"), { maxLength: 8 });
  const keeps = fc.property(texts, (middle) => {
    const text = `{"z":nan,${middle.join("")}}`;
    assert.equal(JSON.parse(documentOf(new TextEncoder().encode(text)).doc).payload, text);
  });
  await fc.assert(keeps, { seed: 1, numRuns: 3000 });
});

Deno.test("the settings of a time column are checked", () => {
  const said = (keys: string) =>
    findings(load(`${LEAST}ingest: {routes: [{filter: a, table: t, columns: {x: {${keys}}}}]}`));
  for (
    const [keys, says] of [
      ["type: TIMESTAMP, time_zone: Berlin", /is no time zone/],
      ['type: TIMESTAMP, format: "%H:%M"', /is no time format/],
      [`type: TIMESTAMP, format: "%Y'%m%d"`, /is no time format/],
      ["type: TIMESTAMP, unit: days", /is no unit of time/],
      ['type: TIMESTAMP, unit: s, format: "%Y%m%d"', /does not go with format/],
      ["type: REAL, unit: s", /goes with TIMESTAMP only/],
    ] as const
  ) assert.match(said(keys).join(), says);
});

Deno.test("queries take keys and both spellings, and say what they lack", () => assertAnswers());

Deno.test("the recipes of the manual read the payloads of their devices", () => {
  const at = Date.UTC(2026, 6, 1, 10);
  for (
    const [table, topic, payload, cells] of [
      ["tasmota", "tele/d/SENSOR", {
        Time: "2026-07-01T10:00:00",
        ENERGY: { Power: 5, Total: 1.5 },
      }, [at, 5, 1.5]],
      ["zigbee", "zigbee2mqtt/d", { temperature: 21.5, contact: true }, [
        21.5,
        null,
        null,
        1,
        null,
      ]],
      ["shelly", "d/events/rpc", { params: { "switch:0": { apower: 9, aenergy: { total: 2 } } } }, [
        9,
        2,
      ]],
      ["lorawan", "v3/app@ttn/devices/d/up", {
        received_at: "2026-07-01T10:00:00.000000123Z",
        uplink_message: { decoded_payload: { temperature: 4 }, rx_metadata: [{ rssi: -97 }] },
      }, [at, 4, -97]],
    ] as const
  ) {
    const recipe = examples("rfcs/manual/devices.md").find(({ text }) =>
      text.includes(`table: ${table}`)
    )!;
    const { tables, routes } = accepted(load(LEAST + recipe.text)).ingest!;
    assert.ok(matches(routes[0].filter, topic));
    const row = new RowValues(topic, JSON.stringify(payload));
    assert.deepEqual(columnsOf(tables[0]).map((column) => row.cell(column)), ["d", ...cells]);
  }
});

Deno.test("a path means the same in a column and in a query", () => assertPaths());

for (const index of ["", "[device, ts, value]"]) {
  Deno.test(`N30 a row with a time before 1975 lies at its time of receipt ${index}`, () =>
    assertEarlyTimes(onSqlite, index));
}

for (const index of ["[device, ts]", "[device, ts, value]"]) {
  Deno.test(`N30 last finds the newest of thousands of early rows ${index}`, async () => {
    await using plant = await IngestPlant.start({ ingest: readings(`index: [${index}]`) });
    // The newest rows have no time at all, and the ones before them no value.
    plant.sql(
      "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 6000) " +
        "INSERT INTO readings (_topic, _received_at, doc) " +
        "SELECT 'plant/s' || (i % 2) || '/pump', i, json_object('ts', iif(i < 5999, i, null), " +
        "'value', iif(i < 5997, i * 7 % 1000, null)) FROM n",
    );
    const last = async (query: string) =>
      (await plant.ask(`last?${query}`)).rows.map(({ time }) => Date.parse(`${time}`));
    assert.deepEqual(await last("by=device"), [5998]);
    assert.deepEqual(await last("by=topic"), [5998, 5997]);
    assert.deepEqual(await last("by=site&values=value"), [5996, 5995]);
    assert.deepEqual(await last("by=device&site=s1&to=3000"), [2999]);
    assert.deepEqual(await last("by=topic&value.lt=7"), [5858, 5715]);
    assert.equal((await plant.ask("series?from=1000&to=3500")).rows.length, 2500);
  });
}

Deno.test("N30 only one start searches a large table for the early rows of a rollup", () =>
  assertOneSearch(onSqlite));
