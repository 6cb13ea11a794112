import assert from "node:assert/strict";
import * as fc from "fast-check";
import { UndatedSpans } from "../../src/ingest/queries/undated_spans.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { IngestPlant, readings } from "./plant.ts";
import { assertNotesLast, IN_1970, isNoted } from "./undated_notes.ts";
import { onSqlite } from "./wrong_clocks.ts";

const HOUR = 3_600_000;
const ROWS = 60_000;

Deno.test("N75 the note on readings of 1970 outlasts a kill and a stop", () =>
  assertNotesLast(onSqlite));

for (const index of ["", "[device, ts]"]) {
  Deno.test(`N75 no note costs a scan, also at the first query ${index}`, {
    ignore: Deno.build.os !== "linux",
  }, async () => {
    const rollups = "rollups: [{table: hourly, every: 1h, by: [device], values: [value]}]";
    await using plant = await IngestPlant.start({
      ingest: readings(`index: [${index}], ${rollups}`),
    });
    const { broker } = plant;
    await broker.stop();
    const end = Math.floor(Date.now() / HOUR) * HOUR;
    // The first row has no time in its column, which ends the start's search for such rows.
    plant.sql(
      `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS}), ` +
        `t(i, at) AS (SELECT i, ${end} - (${ROWS + 1} - i) * 5000 FROM n) ` +
        "INSERT INTO readings (_topic, _received_at, doc) SELECT 'plant/a/d' || (i % 3), at, " +
        `json_object('ts', CASE i WHEN 1 THEN 60 WHEN 3 THEN '${IN_1970}' ELSE at END, ` +
        "'value', i, 'note', hex(zeroblob(150))) FROM t",
    );
    await broker.startAgain();
    await plant.publish([["plant/a/d1", { ts: IN_1970, value: 1 }]]);
    await plant.rolledUp();
    await broker.stop();
    // The start of a large table searches once for the rows that an older rollup may lack.
    await broker.startAgain();
    const searched = "SELECT 1 FROM latest_values WHERE channel = '$saguin/rollups'";
    await until("the rollup's search", () => plant.sql(searched).length > 0, 60_000, 100);
    await broker.stop();
    await broker.startAgain();

    const read = () =>
      Number(/rchar: (\d+)/.exec(Deno.readTextFileSync(`/proc/${broker.pid}/io`))![1]);
    const [{ bytes }] = plant.sql("SELECT sum(length(doc)) AS bytes FROM readings");
    const hours = `series?every=1h&values=value&by=device&from=${end - 100 * HOUR}`;
    const queries = [
      [`${hours}&to=${end}&device=d2`, false, 0.6],
      [`${hours}&to=${end}&device=d1`, false, 0.1],
      [`${hours}&to=${end + 9 * HOUR}&device=d1`, true, 0.1],
      // Only the index finds an old row that the broker has not seen arrive.
      [`${hours}&to=${end}&device=d0`, index !== "", 0.1],
    ] as const;
    // A query starts a thread, and a slow read another. Without a bundle, each reads megabytes of source.
    const ofThreads = Deno.env.has("SAGUIN_BIN") ? 0 : 9_000_000;
    for (const [query, expected, share] of queries) {
      const before = read() + ofThreads;
      assert.equal(await isNoted(plant, query), expected, query);
      assert(read() - before < share * Number(bytes), `${read() - before} of ${bytes}: ${query}`);
    }
  });
}

Deno.test("N75 a range with an undated row has a witness of its topic, however many arrive", async () => {
  const start = Date.UTC(2026, 0);
  const arrivals = fc.array(fc.tuple(fc.nat(150), fc.nat(5 * HOUR)), {
    maxLength: 3_000,
    size: "max",
  });
  const property = fc.property(arrivals, (all) => {
    let [spans, at] = [new UndatedSpans(), start];
    const topicAt = new Map<number, number>();
    for (const [n, [topic, step]] of all.entries()) {
      topicAt.set(at += step + 1, topic);
      spans.arrived("ts", `plant/${topic}`, at);
      if (n % 1_000 !== 999) continue;
      const stored = JSON.stringify(spans.stored);
      (spans = new UndatedSpans()).restore(JSON.parse(stored));
    }
    assert(spans.stored.length <= 1_000);
    for (const [at, topic] of [...topicAt].filter((_, n) => n % 40 === 0)) {
      assert(spans.witnesses("ts", at, at + 1).some((each) => topicAt.get(each) === topic));
    }
    assert.deepEqual(spans.witnesses("ts", at + 1, Infinity), []);
  });
  await fc.assert(property, { seed: seeded("undated spans").seed, numRuns: 10 });
});
