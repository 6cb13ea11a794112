/** What every database has to do for tables that are idle or long. */
import assert from "node:assert/strict";
import { IngestMaintenance } from "../../src/ingest/maintenance/maintenance.ts";
import { TableQueries } from "../../src/ingest/queries/queries.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { WaitingRows } from "../../src/broker/publishing/waiting_rows.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { MS, rowOf, submit } from "../storage/sqlite/support/ingest.ts";
import { until } from "../support/wait.ts";

const HOUR = 3_600_000;
const T0 = Date.UTC(2026, 0, 1);

const declared = {
  columns: new Map([["site", "TEXT"], ["device", "TEXT"], ["value", "REAL"]]),
  sources: new Map([["site", { level: 2 }], ["device", { level: 3 }]]),
  index: [],
};
const hourly = { every: "1h", timeZone: "UTC", time: "_received_at", by: [], values: ["value"] };
export const TABLES = ["Readings", "other"].map((name) => ({
  name,
  ...declared,
  rollups: [{ ...hourly, name: `${name}_hourly`, retentionPeriodMs: 10 * HOUR }],
}));

async function add(provider, rows) {
  const made = rows.map(({ topic, at, value }) =>
    rowOf(provider, JSON.stringify({ value }), { topic, at, table: 0 })
  );
  assert.ifError(await submit(provider, ...made));
}

/** The rows go to the database behind the back of the rollups, like those of another program. */
export async function assertIdleRollupsRest(provider) {
  const store = provider.ingest();
  const calls = [];
  const watched = new Proxy(store, {
    get: (_, name) =>
      typeof store[name] !== "function" ? store[name] : (...values) => {
        if (name !== "unreadable") calls.push(name);
        return store[name](...values);
      },
  });
  let now = T0;
  const due = [];
  const context = {
    clock: { ...systemClock, monotonic: () => 0, wall: () => BigInt(now) * MS },
    timers: { after: (_, run) => (due.push(run), { cancel() {} }) },
    log: { info() {}, error: assert.fail },
  };
  const turn = () => {
    for (const run of due.splice(0)) run();
    return until("the next timer", () => due.length > 0);
  };
  const maintenance = new IngestMaintenance(
    { tables: TABLES, routes: [] },
    provider,
    watched,
    context,
    new WaitingRows(provider, context),
  );
  const counts = async () => {
    const scan = { ...EVERY_ROW, table: "Readings_hourly", time: "_id", columns: ["value_count"] };
    return `${(await Array.fromAsync(store.scan(scan))).flat().map(([, , count]) => count)}`;
  };
  const restsWith = async (wanted) => {
    await until(`the counts ${wanted}`, async () => (await turn(), await counts() === wanted));
    await until("a turn without work", async () => {
      for (const table of TABLES.keys()) await maintenance.mayTrim(table);
      calls.length = 0;
      for (let i = 0; i < 5; i++) await turn();
      return `${calls}` === `${Array(5).fill("lastIds")}`;
    });
  };
  await add(provider, [{ topic: "p/a/b", at: T0, value: 1 }]);
  maintenance.start();
  await restsWith("1");
  await add(provider, [{ topic: "p/a/b", at: T0 + 1, value: 1 }]);
  await restsWith("2");
  now += 11 * HOUR;
  await restsWith("");
  maintenance.stop();
}

/**
 * Fills the first table, and returns a function that holds its last values against its rows. The
 * times fall as the ids rise, as after an import. A device has several topics, and one has no level.
 */
export async function longTable(provider, count) {
  const rows = Array.from({ length: count }, (_, i) => {
    const [site, device] = i % 13 === 0 ? ["s0", null] : [`s${i % 3}`, `d${i % 4}`];
    const topic = device === null ? `p/${site}` : `p/${site}/${device}`;
    return { topic, site, device, at: T0 - (i >> 1), value: i % 5 === 0 ? undefined : i };
  });
  rows.push({ topic: "p/s9/gone", site: "s9", device: "gone", at: T0 - count, value: -1 });
  for (let at = 0; at < rows.length; at += 1_000) await add(provider, rows.slice(at, at + 1_000));
  const among = (column, ...values) => ({ among: new Map([[column, values]]) });
  const cases = [
    [["device"], {}, () => true],
    [["site", "device"], {}, () => true],
    [["_topic", "device"], {}, () => true],
    [["device"], { filter: "p/s1/+" }, (row) => row.site === "s1"],
    [["device"], { filter: "p/s9/gone" }, (row) => row.site === "s9"],
    [["device"], among("site", "s2", "s9"), (row) => ["s2", "s9"].includes(row.site)],
    [["device"], among("device", "gone"), (row) => row.device === "gone"],
    [["_topic"], among("device", "d1"), (row) => row.device === "d1"],
  ];
  return async (store) => {
    const queries = new TableQueries(store, [[], []], systemClock, undefined);
    for (const [by, choice, takes] of cases) {
      for (const to of [undefined, T0 - 100]) {
        const query = { kind: "last", table: 0, time: "_received_at", by, to, values: ["value"] };
        using result = await queries.ask(
          { ...query, choice: { ...EVERY_ROW, ...choice }, skipsNull: true, figures: [] },
          () => {},
        );
        const newest = new Map();
        for (const row of rows) {
          if (!takes(row) || row.value === undefined || row.at >= to) continue;
          const group = by.map((column) => row[column.replace("_", "")]);
          if (newest.get(`${group}`)?.[0] > row.at) continue;
          newest.set(`${group}`, [row.at, ...group, row.value]);
        }
        const found = (await Array.fromAsync(result.batches)).flat();
        assert.deepEqual(found.sort(), [...newest.values()].sort(), `${by} ${takes}`);
      }
    }
  };
}
