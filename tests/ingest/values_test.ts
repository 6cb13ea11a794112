/** A value is stored right, or it is counted as a misfit. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { columnsOf } from "../../src/config/ingest_table.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { RowValues } from "../../src/storage/tables/column_values.ts";
import { documentOf } from "../../src/storage/tables/document.ts";
import { timeOfText } from "../../src/storage/tables/times.ts";
import { findings, LEAST, load } from "../config/support.ts";
import { STORES } from "../storage/conformance/subject.ts";
import { testProvider } from "../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { assertAnswers } from "./answers.ts";
import { checkSamples, SAMPLE_TABLES, tablesOf } from "./devices.ts";
import { EVERY_KIND, jsonValue } from "./odd_values.ts";

Deno.test("N14 the payloads of real devices give the right columns or a named misfit", async () => {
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

Deno.test("N14 SQLite and the broker compute the same cells from any value", async () => {
  const [table] = tablesOf([EVERY_KIND]);
  using database = new DatabaseSync(":memory:");
  createIngestTables(database, [table]);
  const columns = columnsOf(table);
  const insert = database.prepare(
    "INSERT INTO t0 (_topic, _received_at, doc) VALUES ('d', 0, ?) RETURNING *",
  );
  insert.setReadBigInts(true);
  const agree = fc.property(jsonValue, (value) => {
    const doc = `{"x": ${value} }`;
    const [stored, row] = [insert.get(doc)!, new RowValues("d", doc)];
    for (const column of columns) {
      const cell = stored[column.name];
      assert.ok(row.cell(column) == (typeof cell === "bigint" ? Number(cell) : cell), column.name);
    }
  });
  await fc.assert(agree, { seed: 1, numRuns: 3000 });
});

Deno.test("N14 a time without an offset is read in the column's zone", () => {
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

Deno.test("N14 a repaired payload is valid JSON and keeps its original text", async () => {
  const parts = ['{"a":', '"payload":', '"b":', "[", "]", "{", "}", ",", "NaN", "-inf", "1", '"'];
  const texts = fc.array(fc.constantFrom(...parts, "\0", "\\", "\n"), { maxLength: 8 });
  const keeps = fc.property(texts, (middle) => {
    const text = `{"z":nan,${middle.join("")}}`;
    assert.equal(JSON.parse(documentOf(new TextEncoder().encode(text)).doc).payload, text);
  });
  await fc.assert(keeps, { seed: 1, numRuns: 3000 });
});

Deno.test("N2 the settings of a time column are checked", () => {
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

Deno.test("N26 queries take keys and both spellings, and say what they lack", () =>
  assertAnswers());
