/** PostgreSQL stores the values of payloads as SQLite does. */
import assert from "node:assert/strict";
import { assertAnswers } from "../../ingest/answers.ts";
import { checkSamples, SAMPLE_TABLES, SAMPLES } from "../../ingest/devices.ts";
import { assertPaths } from "../../ingest/paths.ts";
import { IngestPlant } from "../../ingest/plant.ts";
import { assertPlausible } from "../../ingest/plausible.ts";
import { assertQuality } from "../../ingest/quality.ts";
import { assertReadings } from "../../ingest/readings.ts";
import { assertNotesLast } from "../../ingest/undated_notes.ts";
import {
  assertClockSteps,
  assertEarlyTimes,
  assertOneSearch,
  type Sql,
} from "../../ingest/wrong_clocks.ts";
import { assertUndatedRetention } from "../undated.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { until } from "../../support/wait.ts";
import { fixture, routesOf, UPGRADED, UPGRADED_TIMES } from "../../upgrade/columns.ts";
import { PASSWORD, serverOfFile, versions } from "./support/server.ts";
import { restore } from "./support/stored.ts";
import { findingsIn, openProvider } from "./support/subject.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

Deno.test("the payloads of real devices give the same columns, and break no view", async () => {
  await using opened = await openProvider(server, { ingest: SAMPLE_TABLES });
  await checkSamples(opened.provider);
  const views = SAMPLE_TABLES.map(({ name }) =>
    `SELECT (doc - '_received_at')::text FROM ${name}_doc`
  );
  const docs = await server.sql(opened.schema, views.join(" UNION ALL "));
  assert.deepEqual(JSON.parse(docs[SAMPLES.findIndex(([name]) => name === "an overflow")][0]), {
    _topic: "d",
    a: "1e999999",
    b: 3,
    c: "-1e-999999",
    d: "1e999999",
  });
});

const dropSchema = () => server.sql("public", "DROP SCHEMA IF EXISTS saguin CASCADE");

Deno.test("queries take keys and both spellings, and say what they lack", async () => {
  await dropSchema();
  await assertAnswers(server.url);
});

Deno.test("a path means the same in a column and in a query", async () => {
  await dropSchema();
  await assertPaths(server.url);
});

Deno.test("N27, N29 several readings become rows, and births outlive a kill", async () => {
  await dropSchema();
  await assertReadings(server.url);
});

Deno.test("N82, N83 a value of bad quality is no reading", async () => {
  await dropSchema();
  await assertQuality(server.url);
});

Deno.test("N110 an implausible value is no reading", async () => {
  await dropSchema();
  await assertPlausible(server.url);
});

Deno.test("F6 the columns and the view of the release get today's values", async () => {
  await dropSchema();
  await restore(server, fixture("schema-21", "columns.sql"));
  await using _plant = await IngestPlant.start({ ingest: routesOf(21), url: server.url });
  assert.deepEqual(
    [...await server.sql("saguin", "SELECT name, v, ts FROM things ORDER BY _id")],
    UPGRADED.map((row, i) => [...row, UPGRADED_TIMES[i]]),
  );
  assert.equal((await server.sql("saguin", "SELECT doc::text FROM things_doc, names")).length, 9);
});

Deno.test("a rollup that is too wide for one row is stored, queried and moved", async () => {
  await dropSchema();
  const names = Array.from({ length: 177 }, (_, i) => `r${i}`);
  const columns = names.map((name) => `${name}: REAL`).join(", ");
  await using plant = await IngestPlant.start({
    ingest: `routes: [{filter: m/+, table: readings, columns: {${columns}}, ` +
      `rollups: [{table: wide, every: 9999y, by: [_topic], values: [${names.join(", ")}]}]}]`,
    url: server.url,
  });
  const stored = async (schema = "saguin") =>
    `${await server.sql(schema, "SELECT r0_count, r176_count, r176_max FROM wide")}`;
  for (const count of [1, 2]) {
    const values = names.map((name, i) => [name, i === 176 ? count : Math.sqrt(i + count)]);
    await plant.publish([["m/a", Object.fromEntries(values)]]);
    await until(
      "the rollup",
      async () => await stored() === `${count},${count},${count}`,
      undefined,
      100,
    );
  }
  const { source, rows } = await plant.ask("series?every=9999y&values=r176");
  assert.deepEqual([source, rows[0].r176_avg], ["wide", 1.5]);
  assert.deepEqual(await findingsIn(server, "saguin"), []);
  await plant.broker.stop();
  const [file, url] = [`${server.folder}/wide.db`, server.url.replace(`:${PASSWORD}`, "")];
  Deno.writeTextFileSync(`${server.folder}/password`, PASSWORD);
  for (
    const args of [
      ["--postgresql-to-sqlite", url, file],
      ["--sqlite-to-postgresql", file, url, "--schema", "moved"],
    ]
  ) {
    const { code, stderr } = await runToEnd([
      ...args,
      "--password-file",
      `${server.folder}/password`,
    ]);
    assert.equal(code, 0, stderr);
  }
  assert.equal(await stored("moved"), "2,2,2");
  await server.sql("moved", "DELETE FROM wide WHERE _topic = 'm/a'");
  assert.equal(await stored("moved"), "");
});

const onServer: Sql = (_, statement) => server.sql("saguin", statement);

for (const index of ["", "[device, ts, value]"]) {
  Deno.test(`N30 a row with a time before 1975 lies at its time of receipt ${index}`, async () => {
    await dropSchema();
    await assertEarlyTimes(onServer, index, server.url);
  });
}

Deno.test("N75 the note on readings of 1970 outlasts a kill and a stop", async () => {
  await dropSchema();
  await assertNotesLast(onServer, server.url);
});

Deno.test("N30 only one start searches a large table for the early rows of a rollup", async () => {
  await dropSchema();
  await assertOneSearch(onServer, server.url);
});

Deno.test("M9 retention counts from when an unset clock is right", async () => {
  await dropSchema();
  await assertUndatedRetention({ url: server.url }, onServer);
});

Deno.test("N31 a rollup follows the rows that a clock step moves, also across a kill", async () => {
  await dropSchema();
  await assertClockSteps(onServer, server.url);
});
