/** PostgreSQL stores the values of payloads as SQLite does. */
import assert from "node:assert/strict";
import { checkSamples, SAMPLE_TABLES, SAMPLES } from "../../ingest/devices.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { serverOfFile, versions } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

Deno.test("N14 the payloads of real devices give the same columns, and break no view", async () => {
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
