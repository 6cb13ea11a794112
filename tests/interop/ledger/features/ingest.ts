/** An ingest table as a destination, and a rollup whose figures have to equal its rows. */
import { isDeepStrictEqual } from "node:util";
import { within } from "../clients/mqtt_reader.ts";
import type { Feature } from "../plan.ts";
import { QUERY_POLL_MS, type Run } from "../run.ts";

const FIGURES_OF_ROWS = `SELECT source, count(*) AS n, sum(value) AS total, min(value) AS low,
  max(value) AS high FROM readings GROUP BY source ORDER BY source`;
const FIGURES_OF_ROLLUP = `SELECT source, sum(value_count) AS n, sum(value_sum) AS total,
  min(value_min) AS low, max(value_max) AS high FROM readings_rollup GROUP BY source ORDER BY source`;

async function expectEqualFigures(run: Run): Promise<void> {
  const read = async (sql: string) =>
    (await run.store.rows(sql)).map(([source, ...figures]) => [source, ...figures.map(Number)]);
  let [rows, rollup]: unknown[] = [];
  const equal = await run.reaches(async () => {
    [rows, rollup] = [await read(FIGURES_OF_ROWS), await read(FIGURES_OF_ROLLUP)];
    return isDeepStrictEqual(rows, rollup);
  }, QUERY_POLL_MS);
  if (equal) return;
  run.ledger.fail(`the rows have ${JSON.stringify(rows)}, their rollup ${JSON.stringify(rollup)}`);
}

export const ingest: Feature = {
  name: "ingest",
  configure(run) {
    const table = {
      levels: { source: 2 },
      columns: { msg: "INTEGER", value: "REAL" },
      rollups: [{ table: "readings_rollup", every: "1m", by: ["source"], values: ["value"] }],
    };
    run.set(
      "ingest.routes",
      run.areasOf("broadcast", "append", "latest").map(({ name }, at) => (
        { filter: `${name}/#`, table: "readings", ...at === 0 ? table : {} }
      )),
    );
  },
  start(run) {
    const takes = within(run.areasOf("broadcast", "append", "latest"));
    const table = run.ledger.destination({
      name: "the table",
      takes,
      ordered: true,
      unorderedAtMaxBytes: true,
      once: true,
    });
    let lastId = 0;
    const read = async () => {
      const rows = await run.store.rows(
        `SELECT _id, _topic, CAST(doc AS TEXT) AS payload FROM readings WHERE _id > ${lastId} ORDER BY _id`,
      );
      for (const [id, topic, payload] of rows) {
        lastId = Number(id);
        table.receive(String(topic), String(payload), `(row ${id})`);
      }
    };
    run.hooks.poll.push(read);
    // The last settling reads the table from its beginning, so a row that went missing later shows.
    run.hooks.finish.push(() => {
      lastId = 0;
      table.forget();
    });
    run.hooks.settled.push(() => expectEqualFigures(run));
    return Promise.resolve();
  },
};
