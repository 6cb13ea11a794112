/** A value outside its plausible range is no reading. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { withInvalidValues, withValuesMoved } from "../../src/ingest/payloads/invalid_values.ts";
import { PlausibleRanges } from "../../src/ingest/payloads/plausible.ts";
import { valueAt } from "../../src/storage/tables/column_values.ts";
import { Spellings } from "../../src/storage/tables/spellings.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { PageRequests } from "../operations/saved/page_requests.ts";
import { until } from "../support/wait.ts";

function rangesOf(values: string, keys = "", more = "") {
  const { routes: [route], tables: [table], plausible } = accepted(
    load(
      `${LEAST}ingest: {routes: [{filter: a/+, table: t, ${keys}}]}\nvalues: [${values}]\n${more}`,
    ),
  ).ingest!;
  return plausible && PlausibleRanges.of(route, table, plausible);
}

/** Returns what moves below `_invalid`. */
function movedOf(ranges: PlausibleRanges | undefined, document: object, topic = "a/b") {
  const doc = ranges?.testFor(topic)?.(JSON.stringify(document), document);
  return doc && JSON.parse(doc)._invalid;
}

Deno.test("N110 the most specific entry with a range decides, and its ends are plausible", () => {
  const ranges = rangesOf(
    "{topic: '#', field: v, plausible: [0, 10]}, {topic: a/b, field: v, unit: W}, " +
      "{topic: a/open, field: v, plausible: [-5, none]}, " +
      "{topic: '#', field: v, by: oven, plausible: [0, 300]}, " +
      "{topic: '#', field: v, by: '7', plausible: [0, 1]}",
    "columns: {v: {type: REAL, decimal: comma}, text: {type: TEXT, from: v}}",
  );
  const isMoved = (document: object, topic?: string) => !!movedOf(ranges, document, topic);
  const kept = [0, 10, "9,5", 7, null, "offline", "", [11]].map((v) => ({ v }));
  assert.deepEqual(
    [...kept, { id: "oven", v: 300 }, { rssi: 7, v: 5 }].filter((it) => isMoved(it)),
    [],
  );
  const moved = [{ v: -0.1 }, { v: "10,5" }, { id: "vat", v: 11 }, { id: 7, v: 2 }];
  assert.deepEqual(moved.filter((it) => isMoved(it)), moved);
  assert.deepEqual([-6, -5, 1e300].map((v) => isMoved({ v }, "a/open")), [true, false, false]);
});

Deno.test("N110 a range spares times and the names of devices, and leaves other routes alone", () => {
  const fields = ["ts", "hour", "serial", "group", "sensor", "v"];
  const ranges = rangesOf(
    fields.map((field) => `{topic: a/+, field: ${field}, plausible: [0, 1]}`).join(),
    "columns: {ts: TIMESTAMP, hour: INTEGER, serial: REAL, group: INTEGER, sensor: INTEGER, v: REAL}, " +
      "unique: [serial], rollups: [{table: r, time: hour, by: [group], values: [v]}]",
    "alerts: {rules: {hot: {table: t, by: sensor, value: v, above: 0}}}",
  );
  assert.deepEqual(movedOf(ranges, Object.fromEntries(fields.map((it) => [it, 5]))), { v: 5 });
  const byName = rangesOf(
    "{topic: a/+, field: air_t, plausible: [0, 1]}",
    "columns: {air.t: REAL}",
  );
  assert.deepEqual(movedOf(byName, { air: { t: 5 } }), { air: { t: 5 } });
  assert.equal(rangesOf("{topic: b/+, plausible: [0, 1]}, {topic: a/+, unit: W}"), undefined);
});

Deno.test("N110 moving values changes the text of no other, and can be undone", async () => {
  const { object } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("2024.10", "12345678901234567890", '"-127"', "true"),
      fc.array(tie("value"), { maxLength: 3 }).map((items) => `[${items.join(", ")}]`),
      tie("object"),
    ),
    object: fc.subarray(["a", "1", 'q\\"', "_invalid", "__proto__"]).chain((keys) =>
      fc.tuple(...keys.map((key) => tie("value").map((value) => `"${key}": ${value}`)))
    ).map((members) => `{${members}}`),
  }));
  const leaves = (value, path = []) =>
    typeof value !== "object"
      ? [path]
      : [...Array.isArray(value) ? value.entries() : Object.entries(value)]
        .flatMap(([step, inner]) => leaves(inner, [...path, step]));
  const property = fc.property(object, fc.nat(), (doc, picks) => {
    const parsed = JSON.parse(doc);
    const all = leaves(parsed);
    const paths = all.filter(([key], i) => key !== "_invalid" && picks >> i & 1);
    fc.pre(paths.length > 0);
    const stored = withValuesMoved(doc, parsed, paths);
    const [before, after] = [new Spellings(doc), new Spellings(stored)];
    const isNested = valueAt(JSON.parse(stored), ["_invalid", "_invalid"]) !== null;
    for (const path of all) {
      const moved = after.at(["_invalid", ...path]);
      if (paths.includes(path)) {
        assert.deepEqual([valueAt(JSON.parse(stored), path), moved], [null, before.at(path)]);
      } else if (path[0] === "_invalid" && isNested) {
        assert.ok([moved, after.at(path)].includes(before.at(path)));
      } else assert.equal(after.at(path), before.at(path));
    }
    if (!("_invalid" in parsed)) assert.deepEqual(JSON.parse(withInvalidValues(stored)), parsed);
  });
  await fc.assert(property, { seed: 110, numRuns: 1_000 });
});

Deno.test("N110 a value that is only implausible is silent, also over a restart, but its topic is not", async () => {
  await using server = await InProcessServer.start({
    ingest: "routes: [{filter: cold/+, table: cold, columns: {temp: REAL}}, " +
      "{filter: probe/+, table: probe, store_cleared: true, " +
      "columns: {value: {type: REAL, from: payload}, text: {type: TEXT, from: payload}}}]",
    alerts: "rules: {temp: {table: cold, value: temp, silent_for: 10s}, " +
      "single: {table: probe, value: value, silent_for: 10s}, topic: {table: cold, silent_for: 10s}}",
    more: "values: [{topic: cold/+, field: temp, plausible: [-60, 60]}, " +
      "{topic: probe/+, plausible: [-60, 60]}]",
  });
  const send = (temp: number, times = 1) =>
    server.publish(...Array(times).fill([["cold/a", { temp }], ["probe/a", temp]]).flat());
  const firing = async () =>
    (await server.answer("alerts")).alerts.filter(({ state }) => state === "firing")
      .map(({ rule }) => rule).sort();
  await server.rulesHaveRead();
  await send(-20);
  await send(-127, 120);
  await server.publish(["cold/new", { temp: 85 }]);
  await server.restart();
  await server.rulesHaveRead();
  for (let i = 0; i < 4; i++) {
    await server.time.pass(4 * SECOND);
    await send(-127);
    await server.publish(["cold/new", { temp: 85 }]);
  }
  assert.deepEqual(await firing(), ["single", "temp", "temp"]);
  assert.equal((await server.answer("ingest/probe/last?values=value")).rows[0].value, -20);
  await send(-19);
  await server.publish(["cold/new", { temp: 4 }]);
  await until("the alerts to end", async () => (await firing()).length === 0);
});

Deno.test("N110 a saved range holds at once, also for a retained message and for a preview", async () => {
  await using server = await InProcessServer.start({ editsFile: "edits.yaml" });
  const page = new PageRequests(server.operationsPort);
  const value = { topic: "cold/+", field: "temp" };
  const range = (...plausible: number[]) =>
    page.change("set-value", { value: { ...value, plausible } });
  const send = (temp: number) => server.publish(["cold/a", { temp, hum: 70 }, { retain: true }]);
  const stored = () => server.sql("SELECT temp FROM cold WHERE hum = 70 ORDER BY _id");
  await range(-60, 60);
  await send(-127);
  const { route } = await page.suggest("cold/a");
  for (const [filter, rows] of [[route.filter, 1], ["cold/#", 0]]) {
    const saved = await page.change("add-route", { route: { ...route, filter }, retained: true });
    assert.equal(saved.retained.stored, rows);
  }
  await range(-200, 60);
  await send(-128);
  await range(0, 60);
  await send(-1);
  await page.change("remove-value", { value });
  await send(-2);
  assert.deepEqual(stored(), [null, -128, null, -2]);

  await range(0, 60);
  server.sql("DELETE FROM cold");
  const judged = async (value: string) =>
    (await page.get("ingest/cold/alert-preview", { value, below: 99, last_messages: true }))
      .meeting;
  assert.deepEqual([await judged("temp"), await judged("hum")], [0, 1]);
});

Deno.test("N110 a number in by means the device's id, and not another device's channel", () => {
  const ranges = rangesOf(
    "{topic: '#', field: t, by: 2, plausible: [-30, 10]}",
    "columns: {channel: INTEGER, id: INTEGER, t: REAL}, rollups: [{table: r, by: [channel, id], values: [t]}]",
  );
  assert.equal(movedOf(ranges, { id: 7, channel: 2, t: 20 }), undefined);
  assert.deepEqual(movedOf(ranges, { id: 2, channel: 3, t: 20 }), { t: 20 });
  for (
    const [by, keys, more] of [
      [77, "", "alerts: {rules: {r: {table: t, by: channel, value: t, above: 0}}}"],
      [
        5,
        "columns: {bus: INTEGER, slave: INTEGER, t: REAL}, rollups: [{table: r, by: [bus, slave], values: [t]}]",
      ],
      [4711, "columns: {fw: TEXT, serial: TEXT, t: REAL}"],
    ]
  ) {
    const own = rangesOf(`{topic: '#', field: t, by: ${by}, plausible: [0, 10]}`, keys, more);
    const row = { id: 77, channel: 2, bus: 1, slave: 5, fw: "3", serial: "4711", t: 20 };
    assert.deepEqual(movedOf(own, row), { t: 20 }, `${by}`);
  }
});

Deno.test("N110 a number names a device only in the columns that rollups and rules group by", () => {
  const columns = "columns: {t: REAL, sensor: INTEGER, hum: TEXT, n: REAL, tags.room: TEXT}";
  const values = "{topic: '#', field: t, by: 42, plausible: [-30, 0]}, " +
    "{topic: '#', field: t, by: attic, plausible: [-30, 0]}";
  for (
    const ranges of [
      rangesOf(values, `${columns}, rollups: [{table: r, by: [sensor], values: [t]}]`),
      rangesOf(values, columns, "alerts: {rules: {r: {table: t, by: sensor, value: t, above: 0}}}"),
    ]
  ) {
    assert.equal(movedOf(ranges, { sensor: 7, hum: "42", n: 42, id: 42, t: 60 }), undefined);
    assert.deepEqual(movedOf(ranges, { sensor: 42, hum: "41", t: 60 }), { t: 60 });
    assert.deepEqual(movedOf(ranges, { sensor: 7, tags: { room: "attic" }, t: 60 }), { t: 60 });
  }
});

Deno.test("N110 a small number in by means the first column of the rollup", () => {
  const ranges = rangesOf(
    "{topic: '#', field: t, by: 5, plausible: [0, 10]}",
    "columns: {register: INTEGER, slave: INTEGER, t: REAL}, rollups: [{table: r, by: [slave, register], values: [t]}]",
  );
  assert.deepEqual(movedOf(ranges, { slave: 5, register: 100, t: 20 }), { t: 20 });
  assert.equal(movedOf(ranges, { slave: 100, register: 5, t: 20 }), undefined);
});

Deno.test("N110 a rollup or rule that groups by a word leaves a device's name and id their ranges", () => {
  const ranges = rangesOf(
    "{topic: '#', field: t, by: freezer, plausible: [-30, 0]}, {topic: '#', field: t, by: 211, plausible: [-30, 0]}",
    "columns: {t: REAL, room: TEXT, device: TEXT, hum: TEXT, model: TEXT}, rollups: [{table: r, by: [room], values: [t]}]",
    "alerts: {rules: {r: {table: t, by: model, value: t, above: 0}}}",
  );
  const moved = (more) => movedOf(ranges, { room: "hall", model: "Nexus", t: -127, ...more });
  assert.deepEqual(
    [{ device: "freezer" }, { id: 211 }, { _key: "211" }, { hum: "211", n: 211 }].map(moved),
    [{ t: -127 }, { t: -127 }, { t: -127 }, undefined],
  );
});
