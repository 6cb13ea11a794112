import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { parse, stringify } from "yaml";
import { columnsOf } from "../../src/config/ingest/table.ts";
import { TableCounts } from "../../src/ingest/table_counts.ts";
import { RowValues } from "../../src/storage/tables/column_values.ts";
import { RecordingLog } from "../broker/rig.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { message } from "../storage/conformance/subject.ts";
import { IngestPlant } from "./plant.ts";

const NOW = Date.UTC(2026, 6, 1, 10);

function ingestOf(route: object) {
  const routes = [{ filter: "#", table: "t", ...route }];
  return accepted(load(LEAST + stringify({ ingest: { routes } }))).ingest!;
}

/** A payload is sent on the topic `a`, unless it comes in a pair with its topic. */
function advice(route: object, payloads: readonly unknown[]) {
  const { tables: [table], routes } = ingestOf(route);
  const log = new RecordingLog();
  const counts = new TableCounts(table, log);
  counts.routes = routes;
  for (const each of payloads) {
    const [topic, value] = Array.isArray(each) ? each : ["a", each];
    const payload = Buffer.from(value.constructor === Object ? JSON.stringify(value) : value);
    counts.accepted({ ...message(topic, "", { timestamp: BigInt(NOW) * 1_000_000n }), payload });
  }
  return {
    offered: counts.report().flatMap(({ setting }) => setting ?? []),
    logged: log.lines.flatMap(({ fields }) => fields.try ?? []),
  };
}

const times = (count: number, v: unknown) => Array(count).fill({ v });
const REAL = { columns: { v: "REAL" } };
const TIME = { columns: { v: "TIMESTAMP" } };

Deno.test("a setting needs most of the recent values, and no value that it would change", () => {
  const cases: [route: object, payloads: unknown[], ...offered: string[]][] = [
    [REAL, times(3, "ON"), "type: TEXT"],
    [REAL, [...times(29, 21.5), { v: "E17" }]],
    [REAL, [{ v: "E17" }, ...times(29, 21.5)]],
    [REAL, [{ v: 21.5 }, ...times(200, "E17")]],
    [REAL, times(1, "ERR")],
    [REAL, times(9, "unavailable")],
    [REAL, [...times(9, "nan"), { v: "ON" }]],
    [REAL, [...times(9, 21), { v: "21,5" }]],
    [REAL, [...times(4, 21), ...times(5, "21,5")], "decimal: comma"],
    [REAL, [...times(9, 21), ["b", { v: "21,5" }]], "decimal: comma"],
    [REAL, [{ v: 1 }, ...times(5, { inner: 1 })]],
    [REAL, [{ v: 1 }, "pump v=1", "pump v=2"]],
    [REAL, [["spBv1.0/g/NDATA/n", Uint8Array.of(8, 0xff)]], "payload: sparkplug"],
    [REAL, [Uint8Array.of(8, 0xff)]],
    [REAL, [{ 'a"b': { v: 1 } }]],
    [TIME, [{ v: NOW }, ...times(5, "01.07.2026 10:00")]],
    [{ ...REAL, rollups: [{ table: "r", values: ["v"] }] }, times(3, "ON")],
    [{ ...REAL, payload: "sparkplug" }, [{ details: [{ v: 1 }] }]],
    [
      { columns: { v: { type: "TIMESTAMP", time_zone: "Europe/Berlin" } } },
      times(1, "01.07.2026 12:00"),
      'format: "%d.%m.%Y %H:%M"',
    ],
  ];
  for (const [route, payloads, ...offered] of cases) {
    assert.deepEqual(advice(route, payloads).offered, offered, JSON.stringify([route, payloads]));
  }
  assert.deepEqual(advice(REAL, [{ v: "E17" }]).logged, []);
  assert.deepEqual(advice(REAL, [{ v: "21,5" }]).logged, ["decimal: comma"]);
});

Deno.test("an offered setting is valid, and keeps the rollups and the values that fit", async () => {
  const column = fc.constantFrom<object>(
    ...["REAL", "INTEGER", "TIMESTAMP"].map((type) => ({ type })),
    { type: "REAL", decimal: "comma" },
    ...[{ unit: "s" }, { format: "%d.%m.%Y" }, { time_zone: "Europe/Berlin" }]
      .map((option) => ({ type: "TIMESTAMP", ...option })),
  );
  const value = fc.constantFrom<unknown>(
    ...[1.5, "2,5", "ON", { a: 1 }, NOW, NOW / 1000, 639184968000000000, 20260701100000],
    ...["01.07.2026", "2026-07-01T10:00:00", "2026-07-01T10:00:00Z"],
  );
  const runs = fc.array(fc.tuple(fc.integer({ min: 1, max: 5 }), value), { maxLength: 2 });
  const cell = (route: object, payload: object) =>
    new RowValues("a", JSON.stringify(payload)).cell(columnsOf(ingestOf(route).tables[0])[0]);
  let tried = 0;
  const holds = fc.property(column, fc.boolean(), runs, (v, hasRollup, runs) => {
    const values = [v.type === "TIMESTAMP" ? "w" : "v"];
    const route = {
      columns: { v, w: "REAL" },
      rollups: hasRollup ? [{ table: "r", values }] : undefined,
    };
    const payloads = runs.flatMap(([count, value]) => times(count, value));
    for (const setting of advice(route, payloads).offered) {
      tried++;
      const changed = { ...route, columns: { v: { ...v, ...parse(`{${setting}}`) }, w: "REAL" } };
      assert.deepEqual(ingestOf(changed).tables[0].rollups, ingestOf(route).tables[0].rollups);
      for (const payload of new Set(payloads)) {
        const before = cell(route, payload);
        const fits = before !== null && (v.type !== "TIMESTAMP" || Math.abs(before - NOW) < 1e9);
        if (fits) assert.equal(cell(changed, payload), before, setting);
      }
    }
  });
  await fc.assert(holds, { seed: 1, numRuns: 300 });
  assert.ok(tried > 30, `${tried}`);
});

Deno.test("a route that has an each is offered no second one", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: a, table: t, each: items, columns: {v: REAL}}]",
  });
  await plant.publish([["a", { items: [{ deeper: [{ v: 1 }] }] }]]);
  const { misfits: [{ kind, setting }] } = JSON.parse(
    (await plant.request("ingest/t/misfits")).body,
  );
  assert.deepEqual([kind, setting], ["array", null]);
});

Deno.test("the values from before a restart count too", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: a, table: t, columns: {v: REAL, state: REAL}}]",
  });
  await plant.publish([["a", { v: 21.5 }]]);
  await plant.broker.stop();
  await plant.broker.startAgain();
  await plant.publish([["a", { v: "E17", state: "ON" }]]);
  const { misfits } = JSON.parse((await plant.request("ingest/t/misfits")).body);
  assert.deepEqual(misfits.map(({ setting }) => setting), [null, "type: TEXT"]);
});
