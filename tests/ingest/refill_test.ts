import assert from "node:assert/strict";
import { wholeBuckets } from "../../src/ingest/rollups/refill.ts";
import { RollupSource } from "../../src/ingest/rollups/source.ts";
import { Buckets, Zone } from "../../src/platform/time/buckets.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { openDatabase } from "../support/database.ts";
import { HOUR_MS, ROLLUP, TABLE } from "./work_in_pieces.ts";

const [UNITS, HOURS] = [100, 210];
const ROWS = 2 * UNITS * HOURS;

Deno.test("N19 a refill reads each row once, although every bucket is spread over the table", async () => {
  await using house = await openProvider({ ingest: [{ ...TABLE, index: [] }] });
  using database = openDatabase(house.filePath);
  database.exec(
    `WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS})
    INSERT INTO readings (_topic, _received_at, doc) SELECT 't', i % ${HOURS} * ${HOUR_MS},
      json_object('unit', 'u' || (i / ${HOURS} % ${UNITS}), 'value', 1 + 2 * i / ${ROWS}) FROM n`,
  );
  const rowsReadWith = async (folder) => {
    let read = 0;
    const store = {
      async *scan(asked) {
        for await (const rows of house.provider.ingest().scan(asked)) {
          read += rows.length;
          yield rows;
        }
      },
    };
    const source = new RollupSource(
      ROLLUP,
      new Buckets("1h", new Zone("UTC")),
      TABLE,
      store,
      folder,
    );
    const rows = (await Array.fromAsync(wholeBuckets(source, { upTo: ROWS }, () => {}))).flat();
    assert.equal(rows.length, UNITS * HOURS);
    const figures = rows.map(({ figures: [it] }) => `${[it.count, it.sum, it.first, it.last]}`);
    assert.deepEqual([...new Set(figures)], ["2,3,1,2"]);
    return read;
  };
  assert.equal(await rowsReadWith(undefined), ROWS);
  // Without a temporary file, it takes several passes to the same figures.
  assert.ok(await rowsReadWith(`${house.filePath}.missing`) > ROWS);
});
