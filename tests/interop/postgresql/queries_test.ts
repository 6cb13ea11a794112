import assert from "node:assert/strict";
import { assertLargeAnswers, MANY_ROWS } from "../../ingest/large_answers.ts";
import { IngestPlant, type Reading, readings } from "../../ingest/plant.ts";
import { assertRemovesInPieces } from "../../ingest/removal_in_pieces.ts";
import { WITH_COLUMNS } from "../../storage/sqlite/support/ingest.ts";
import { until } from "../../support/wait.ts";
import { PostgresServer } from "./support/server.ts";
import { findingsIn, openProvider } from "./support/subject.ts";

const QUERIES = [
  "last?by=device",
  "last",
  "series?by=device&every=1h&device=d2",
  "series?by=site&every=1d",
];

Deno.test("questions, rollups and a deletion over HTTP come to the same as on a file", async () => {
  const parts = {
    channels: "plant: {type: append}",
    ingest: readings(
      "index: [[device, ts]], rollups: [{table: hourly, by: [site], values: [value]}]",
    ),
  };
  await using server = await PostgresServer.start();
  const answersOf = async (url?: string) => {
    await using plant = await IngestPlant.start({ ...parts, url });
    await plant.publish(
      Array.from(
        { length: 300 },
        (
          _,
          i,
        ): Reading => [`plant/s${i % 2}/d${i % 5}`, { ts: 1_767_225_600 + 100 * i, value: i / 2 }],
      ),
    );
    const rolledUp = "SELECT 1 FROM saguin_rollups WHERE up_to = 300";
    await until(
      "the rollup",
      async () => (url ? await server.sql("saguin", rolledUp) : plant.sql(rolledUp)).length > 0,
      undefined,
      200,
    );
    const ask = () => Promise.all(QUERIES.map(async (query) => (await plant.ask(query)).rows));
    const [before, deleted, after] = [
      await ask(),
      await plant.request("data?topic=plant/%2B/d1", "DELETE"),
      await ask(),
    ];
    assert.notDeepEqual(after, before);
    return [before, deleted, after];
  };
  assert.deepEqual(...await Promise.all([answersOf(server.url), answersOf()]));
  assert.deepEqual(await findingsIn(server, "saguin"), []);
});

Deno.test("an answer that is too large for memory arrives whole", async () => {
  await using server = await PostgresServer.start();
  await using plant = await IngestPlant.start({ ingest: readings(), url: server.url });
  await server.sql(
    "saguin",
    `INSERT INTO readings (_topic, _received_at, doc, device, ts, value)
    SELECT 'plant/a/d' || i % 12, i, '{}', 'd' || i % 12, 1767225600000 + 1000 * i, i % 97
    FROM generate_series(${MANY_ROWS}, 1, -1) i`,
  );
  await assertLargeAnswers(plant);
});

Deno.test("a deletion goes through a table piece by piece", async () => {
  await using server = await PostgresServer.start();
  await using opened = await openProvider(server, { ingest: [WITH_COLUMNS] });
  await assertRemovesInPieces(opened.provider);
});
