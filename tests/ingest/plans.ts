/** Plots by every plan, held against a simple computation, as every database has to answer them. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { queriedColumn } from "../../src/ingest/queries/document_keys.ts";
import { TableQueries } from "../../src/ingest/queries/queries.ts";
import { USUAL_FIGURES } from "../../src/ingest/queries/query.ts";
import { EVERY_ROW, removeAll } from "../../src/ingest/maintenance/removal.ts";
import { KeptRollup } from "../../src/ingest/rollups/rollup.ts";
import { Zone } from "../../src/platform/time/buckets.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { rowOf, submit } from "../storage/sqlite/support/ingest.ts";
import { Random, seeded } from "../support/random.ts";

const HOUR = 3_600_000;
const T0 = Date.UTC(2026, 0, 1);
const [DEVICES, HOURS, ROWS] = [40, 40, 1_200];

/** Its rows come and go during a query, so its own figures are not compared. */
const BUSY = "plant/busy/x";

const declared = {
  columns: new Map([["device", "TEXT"], ["value", "REAL"], ["ts", "TIMESTAMP"]]),
  sources: new Map([["device", { level: 2 }]]),
  index: [],
};
const hourly = { name: "hourly", every: "1h", timeZone: "UTC", time: "ts" };
export const TABLES = [
  { name: "plain", columns: new Map(), index: [] },
  { name: "declared", ...declared },
  { name: "indexed", ...declared, index: [["ts"], ["device", "ts", "value"]] },
  {
    name: "rolled",
    ...declared,
    rollups: [{ ...hourly, by: ["_topic", "device"], values: ["value"] }],
  },
];

/** What a payload has as its value, and the number that this counts as. */
const ODD_VALUES = [
  ['"12.5"', 12.5],
  ['" -3e1 "', -30],
  ["1.50E2", 150],
  ["true", 1],
  ["false", 0],
  ...['"off"', '"29,53"', '""', '"0x10"', "null", "[1]", '{"value":1}', "1e999", undefined]
    .map((text) => [text, undefined]),
];

function readingOf(random, hour) {
  const device = `d${random.below(DEVICES)}`;
  const number = random.between(-400, 400) / 4;
  const [text, value] = random.chance(0.3) ? random.pick(ODD_VALUES) : [`${number}`, number];
  const at = T0 + hour * HOUR + random.below(4) * HOUR / 4;
  // A time before 1975 counts as the time of receipt.
  const [ts, placed] = random.chance(0.9) ? [at - 1, at - 1] : random.pick([[5, at], [null]]);
  const note = "ü".repeat(random.chance(0.02) ? 3_000 : 1);
  const payload = `{"ts":${ts},"note":"${note}"${text === undefined ? "" : `,"value":${text}`}}`;
  const topic = `plant/${device}/${device.length === 2 ? "few" : "many"}`;
  return { topic, device, payload, value, _received_at: at, ts: placed };
}

function expectedRows(rows, { time, by, from = -Infinity, to = Infinity, takes }) {
  const chosen = rows.filter((row) =>
    row.value !== undefined && row[time] >= from && row[time] < to && takes(row)
  ).sort((a, b) => a[time] - b[time]);
  const hourOf = (row) => row[time] - row[time] % HOUR;
  const key = by === "_topic" ? "topic" : by;
  return [...Map.groupBy(chosen, (row) => `${row[key]} ${hourOf(row)}`)]
    .sort(([a], [b]) => a < b ? -1 : 1)
    .map(([, some]) => {
      const all = some.map(({ value }) => value);
      const sum = all.reduce((a, b) => a + b);
      const figures = [sum / all.length, Math.min(...all), Math.max(...all), all[0], all.at(-1)];
      return [hourOf(some[0]), some[0][key], all.length, ...figures, sum];
    });
}

/** Returns choices of rows, each with the same choice as a function. */
function choicesOf(random, hasColumns) {
  const topics = [0, 1].map(() => `plant/d${random.between(10, DEVICES - 1)}/many`);
  const devices = topics.map((topic) => topic.split("/")[1]);
  const among = (column, values) => ({ among: new Map([[column, values]]) });
  return [
    [{}, () => true],
    [{ filter: "plant/+/many" }, (row) => row.topic.endsWith("many")],
    [{ filter: topics[0] }, (row) => row.topic === topics[0]],
    [{ filter: `plant/${devices[0]}/#` }, (row) => row.device === devices[0]],
    [among("_topic", topics), (row) => topics.includes(row.topic)],
    [{ conditions: [{ column: "value", is: ">", value: 0 }] }, (row) => row.value > 0],
    ...hasColumns ? [[among("device", devices), (row) => devices.includes(row.device)]] : [],
  ];
}

/** @param scan reads the provider's tables in the smallest pieces that the database has */
export async function assertPlotsEqualRows(provider, scan, runs) {
  const written = provider.ingest();
  while (await written.buildIndexes());
  const add = async (table, rows) => {
    const made = rows.map(({ topic, payload, _received_at: at }) =>
      rowOf(provider, payload, { topic, at, table })
    );
    assert.ifError(await submit(provider, ...made));
  };
  const idsOf = async (table, filter) => {
    const whole = { ...EVERY_ROW, filter, table, time: "_id", columns: [] };
    return (await Array.fromAsync(written.scan(whole))).flat().map(([id]) => id);
  };
  const kept = new KeptRollup(TABLES[3].rollups[0], TABLES[3], ["plant/#"], written);
  const sources = new Set();

  const holds = async (table, isOrdered, seed) => {
    const random = new Random(seed);
    const { name, columns, rollups } = TABLES[table];
    const remove = async (filter) => {
      if (rollups) await kept.forget({ ...EVERY_ROW, filter });
      await removeAll(written, name, await idsOf(name, filter));
    };
    await remove(undefined);
    let rows = Array.from(
      { length: ROWS },
      (_, i) => readingOf(random, isOrdered ? Math.floor(i / ROWS * HOURS) : random.below(HOURS)),
    );
    await add(table, rows);
    if (rollups) await kept.catchUp(() => {});
    const store = {
      tables: written.tables,
      async *scan(asked) {
        for await (const piece of scan(asked)) {
          yield piece;
          if (piece.length < 200) continue;
          await removeAll(written, name, await idsOf(name, BUSY));
          await add(table, [0, HOURS].map((hour) => ({ ...readingOf(random, hour), topic: BUSY })));
        }
      },
    };
    const queries = new TableQueries(store, [[], [], [], [kept]], systemClock, undefined);
    for (const [choice, takes] of choicesOf(random, columns.size > 0)) {
      const from = T0 + random.below(4 * HOURS) * HOUR / 4;
      for (const range of [{}, { from, to: from + random.pick([1, 3, 20]) * HOUR }]) {
        const [time, by] = columns.size === 0
          ? ["_received_at", "_topic"]
          : [random.pick(["_received_at", "ts"]), random.pick(["_topic", "device"])];
        using answer = await queries.ask({
          kind: "series",
          table,
          choice: { ...EVERY_ROW, ...choice },
          time,
          ...range,
          by: [by],
          values: ["value"],
          keys: columns.size === 0 ? [queriedColumn("value")] : [],
          every: "1h",
          zone: new Zone("UTC"),
          figures: [...USUAL_FIGURES, "sum"],
        }, () => {});
        sources.add(answer.source);
        const found = (await Array.fromAsync(answer.batches)).flat();
        assert.deepEqual(
          found.filter(([, group]) => !group.includes("busy")),
          expectedRows(rows, { time, by, ...range, takes }),
        );
      }
      const gone = random.pick(rows).topic;
      await remove(gone);
      const late = Array.from({ length: 10 }, () => readingOf(random, random.below(HOURS)));
      await add(table, late);
      rows = [...rows.filter(({ topic }) => topic !== gone), ...late];
    }
  };
  const seed = seeded("plots").seed;
  for (const table of TABLES.keys()) {
    for (const isOrdered of [true, false]) {
      const property = fc.asyncProperty(fc.nat(), (seed) => holds(table, isOrdered, seed));
      await fc.assert(property, { seed, numRuns: runs, endOnFailure: true });
    }
  }
  assert.ok(sources.has("hourly"));
}
