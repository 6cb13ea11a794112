/** Work on ingest tables with writes between all its pieces, as every database has to do it. */
import assert from "node:assert/strict";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { KeptRollup } from "../../src/ingest/rollups/rollup.ts";
import { rowOf, submit } from "../storage/sqlite/support/ingest.ts";

export const HOUR_MS = 3_600_000;
export const ROLLUP = {
  name: "hourly",
  every: "1h",
  timeZone: "UTC",
  time: "_received_at",
  by: ["unit"],
  values: ["value"],
  retentionPeriodMs: undefined,
};
export const TABLE = {
  name: "readings",
  columns: new Map([["value", "REAL"], ["unit", "TEXT"], ["at", "INTEGER"]]),
  index: [["at", "unit", "value"]],
  rollups: [ROLLUP],
};

/** Runs one piece under a clock by which every step takes a second. */
export function oneStep(piece) {
  let now = 0;
  performance.now = () => now += 1_000;
  try {
    return piece();
  } finally {
    delete performance.now;
  }
}

/** Rows of one moment, which has more of them than one step of a scan reads. */
export async function addRows(provider, count, changes = {}) {
  const rows = Array.from({ length: count }, (_, i) => {
    const payload = { at: 5, unit: [null, "C", "K"][i % 3], value: i % 7 };
    return rowOf(provider, JSON.stringify(payload), { topic: `t/${i % 2}`, ...changes });
  });
  assert.ifError(await submit(provider, ...rows));
}

export async function rowsIn(store, scan = {}) {
  const whole = { ...EVERY_ROW, table: TABLE.name, time: "_id", columns: [], ...scan };
  return (await Array.fromAsync(store.scan(whole))).flat();
}

/** A store whose scans call `between` after each piece. */
function interrupted(store, scan, between) {
  return {
    tables: store.tables,
    remove: (table, ids) => store.remove(table, ids),
    rollupState: (name) => store.rollupState(name),
    changeRollup: (change) => store.changeRollup(change),
    async *scan(asked) {
      for await (const rows of scan(asked)) {
        yield rows;
        await between(rows);
      }
    },
  };
}

/** `scan` reads the provider's tables in the smallest pieces that the database has. */
export async function assertScansMissNoRow(provider, scan) {
  const store = provider.ingest();
  while (await store.buildIndexes());
  for (
    const asked of [
      { time: "_id" },
      { time: "_received_at" },
      { time: "_received_at", filter: "t/1" },
      { time: "at", from: 5, to: 6, columns: ["unit", "value"] },
      { time: "at", from: 0, columns: ["unit"], among: new Map([["at", [5]]]) },
    ]
  ) {
    await store.remove(TABLE.name, (await rowsIn(store)).map(([id]) => id));
    await addRows(provider, 4_500);
    const before = (await rowsIn(store, { filter: asked.filter })).map(([id]) => id);
    // Rows go behind the scan, and new ones come both behind it and ahead of it.
    const cut = interrupted(store, scan, async (rows) => {
      if (rows.length < 100) return;
      await store.remove(TABLE.name, rows.slice(0, 50).map(([id]) => id));
      await addRows(provider, 10);
    });
    const seen = (await rowsIn(cut, asked)).map(([id]) => id);
    const once = new Set(seen);
    assert.equal(once.size, seen.length, `a row came twice in ${JSON.stringify(asked)}`);
    assert.equal(before.filter((id) => !once.has(id)).length, 0, JSON.stringify(asked));
  }
}

export async function assertRollupCountsEachRow(provider, scan) {
  const store = provider.ingest();
  let [burst, bursts] = [0, 0];
  const cut = interrupted(store, scan, () => bursts-- > 0 && addRows(provider, burst));
  const kept = new KeptRollup(ROLLUP, TABLE, ["t/#"], cut);
  const assertEqualsRows = async () => {
    bursts = 0;
    await kept.catchUp(() => {});
    const rows = await rowsIn(store, { columns: ["value"] });
    const figures = await rowsIn(store, { table: "hourly", columns: ["value_count", "value_sum"] });
    const sum = (all, i) => all.reduce((total, row) => total + row[i], 0);
    assert.deepEqual([sum(figures, 2), sum(figures, 3)], [rows.length, sum(rows, 2)]);
  };
  for (burst of [3, 1, 2_100]) {
    bursts = 3;
    await kept.catchUp(() => {});
    await assertEqualsRows();
  }
  // The rows of one device go while another device publishes.
  const gone = { ...EVERY_ROW, filter: "t/1" };
  [burst, bursts] = [1, 50];
  await kept.forget(gone);
  await store.remove(TABLE.name, (await rowsIn(store, gone)).map(([id]) => id));
  await assertEqualsRows();
}

/**
 * @param database gives `provider`, `sql(text)` that runs statements while the provider is closed and
 *   opens it again, and `notes()` of a check that has to have no finding
 */
export async function assertCheckNamesShortRollup(database) {
  const catchUp = () =>
    new KeptRollup(ROLLUP, TABLE, ["t/#"], database.provider.ingest()).catchUp(() => {});
  const counts = async () =>
    (await rowsIn(database.provider.ingest(), {
      table: "hourly",
      columns: ["_bucket", "unit", "value_count"],
    })).map((row) => row.slice(2).join()).sort();
  for (const hour of [1, 2, 3]) await addRows(database.provider, 6, { at: hour * HOUR_MS });
  await catchUp();
  const whole = await counts();
  // Neither rows that retention has deleted nor rows that are not counted yet are a fault.
  await database.provider.ingest().trim(0, 2 * HOUR_MS);
  await addRows(database.provider, 1, { at: 9 * HOUR_MS });
  assert.deepEqual(await database.notes(), []);

  await database.sql(
    `UPDATE hourly SET value_count = 1 WHERE unit = 'C' AND _bucket = ${2 * HOUR_MS};` +
      `UPDATE hourly SET value_count = 9 WHERE unit = 'K' AND _bucket = ${2 * HOUR_MS};` +
      `DELETE FROM hourly WHERE unit IS NULL AND _bucket = ${3 * HOUR_MS};`,
  );
  const [note, ...others] = await database.notes();
  assert.deepEqual(others, []);
  assert.match(note, /rollup hourly counts 3 fewer rows than table readings .* 1970-01-01T02:00/);
  await database.sql(/BEGIN;.*COMMIT;/.exec(note)[0]);
  await catchUp();
  assert.deepEqual(await counts(), [...whole, `${9 * HOUR_MS},,1`].sort());
  assert.deepEqual(await database.notes(), []);
}
