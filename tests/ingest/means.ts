/** What every database has to do for the mean over time. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { WaitingRows } from "../../src/broker/publishing/waiting_rows.ts";
import { IngestMaintenance } from "../../src/ingest/maintenance/maintenance.ts";
import { EVERY_ROW } from "../../src/ingest/maintenance/removal.ts";
import { TableQueries } from "../../src/ingest/queries/queries.ts";
import { Zone } from "../../src/platform/time/buckets.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { hasHistory, releasedCommand } from "../support/releases.ts";
import { MS, rowOf, submit } from "../storage/sqlite/support/ingest.ts";
import { executable } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { IngestPlant, readings } from "./plant.ts";

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
export const T0 = Date.UTC(2026, 0, 1);

export const HOURLY = {
  name: "hourly",
  every: "1h",
  timeZone: "UTC",
  time: "_received_at",
  by: ["_topic"],
  values: ["power"],
};
export const PLUGS = {
  name: "plugs",
  columns: new Map([["power", "REAL"]]),
  index: [],
  rollups: [HOURLY],
};

/** Sums the readings directly, each until the next. Of equal times, the later stored holds. */
export function directMean(history, from, to) {
  const sorted = history.toSorted(([a], [b]) => a - b);
  const begin = Math.max(from, sorted[0][0]);
  const area = sorted.reduce((sum, [at, value], i) => {
    const ms = Math.min(to, sorted[i + 1]?.[0] ?? to) - Math.max(at, begin);
    return sum + value * Math.max(0, ms);
  }, 0);
  return area / (to - begin);
}

/** A table with its rollup and its queries, under a clock that only the test moves. */
export function plugsOn(provider, now = T0 + 400 * DAY) {
  const store = provider.ingest();
  let monotonic = 0;
  const clock = { ...systemClock, monotonic: () => monotonic, wall: () => BigInt(now) * MS };
  const context = {
    clock,
    timers: { after: () => ({ cancel() {} }) },
    log: { error: assert.fail },
  };
  const maintenance = new IngestMaintenance(
    { tables: store.tables, routes: [] },
    provider,
    store,
    context,
    new WaitingRows(provider, context),
  );
  return {
    maintenance,
    async add(topic, history, messageId = "") {
      const rows = history.map(([at, power]) =>
        rowOf(provider, JSON.stringify({ power }), { topic, at, messageId })
      );
      if (rows.length > 0) assert.ifError(await submit(provider, ...rows));
    },
    async rollUp(afterMs = DAY) {
      monotonic += afterMs;
      assert.ok(await maintenance.mayTrim(0));
    },
    async ask(source, topic, { every = "1h", figures = ["twa"], ...range } = {}) {
      const rollups = source === "plugs" ? [[]] : maintenance.rollups;
      using result = await new TableQueries(store, rollups, clock, undefined).ask({
        ...{ kind: "series", table: 0, time: "_received_at", by: ["_topic"], values: ["power"] },
        ...{ choice: { ...EVERY_ROW, filter: topic }, zone: new Zone("UTC"), every, figures },
        ...range,
      }, () => {});
      assert.equal(result.source, source);
      const rows = (await Array.fromAsync(result.batches)).flat();
      const isEstimate = result.notes.some((note) => note.includes("estimate"));
      return { rows: rows.map(([at, , ...cells]) => [at, ...cells]), isEstimate };
    },
  };
}

const pause = fc.oneof(fc.constant(0), fc.nat(5_000), fc.nat(50 * MINUTE));
const reading = fc.record({
  pause,
  value: fc.oneof(fc.constantFrom(0, 0, 2_000, 65_535, null), fc.integer({ min: 1, max: 3_000 })),
  /** The batch in which it arrives, and its place there, if the history is out of order. */
  batch: fc.nat(3),
  place: fc.nat(),
});

/** Each way returns the batches in which a history arrives. The last may be an import. */
const WAYS = {
  "in order": (all) => Map.groupBy(all, (_, i) => Math.floor(i / 17)).values(),
  "newest first": (all) => WAYS["in order"](all.toReversed()),
  "with a backlog": (all) => Map.groupBy(all, (_, i) => i % 30 >= 20).values(),
  shuffled: (all) =>
    Map.groupBy(all.toSorted((a, b) => a.place - b.place), (it) => it.batch).values(),
};

export async function assertMeansAreDirectSums(provider, numRuns) {
  const plugs = plugsOn(provider);
  let run = 0;
  const property = fc.asyncProperty(
    fc.array(reading, { minLength: 20, maxLength: 120, size: "max" }),
    fc.constantFrom(...Object.keys(WAYS)),
    fc.constantFrom("nothing", "undo", "deletion", "uncounted rows"),
    fc.nat(2 * HOUR),
    async (generated, way, then, skipped) => {
      const topic = `plug/${run++}`;
      let at = T0;
      const all = generated.map((each) => ({ ...each, at: at += each.pause }));
      const batches = [...WAYS[way](all)].map((batch) => batch.map((it) => [it.at, it.value]));
      for (const batch of batches) {
        await plugs.add(topic, batch, batch === batches.at(-1) ? "import" : "");
        await plugs.rollUp();
      }
      let history = batches.flat();
      const ofTopic = { ...EVERY_ROW, filter: topic };
      if (then === "undo") {
        const among = new Map([["_message_id", ["import"]]]);
        await plugs.maintenance.erase(0, { ...ofTopic, among });
        history = batches.slice(0, -1).flat();
      } else if (then === "deletion") {
        const conditions = [{ column: "power", is: ">", value: 2_500 }];
        await plugs.maintenance.erase(0, { ...ofTopic, conditions });
        history = history.filter(([, value]) => !(value > 2_500));
      } else if (then === "uncounted rows") {
        const fresh = [[at + 1_000, 7], [at + 9 * MINUTE, 900]];
        await plugs.add(topic, fresh);
        history.push(...fresh);
      }
      history = history.filter(([, value]) => value !== null);
      const [from, to] = [T0 + skipped, at + 3 * HOUR + skipped];
      for (const source of ["plugs", "hourly"]) {
        for (const [every, ms] of [["1h", HOUR], ["6h", 6 * HOUR]]) {
          const { rows, isEstimate } = await plugs.ask(source, topic, { every, from, to });
          const starts = history.flatMap(([at]) => at >= from ? at - at % ms : []);
          assert.deepEqual(rows.map(([at]) => at), [...new Set(starts)].sort());
          assert.equal(isEstimate, false);
          for (const [start, twa] of rows) {
            const right = directMean(history, Math.max(from, start), Math.min(to, start + ms));
            assert.ok(Math.abs(twa - right) <= 1e-9 * right, `${source}: ${twa} for ${right}`);
          }
        }
      }
    },
  );
  await fc.assert(property, { seed: 135, numRuns, endOnFailure: true });
}

/** @param restart returns the provider after a restart */
export async function assertLateRowsAreRepaired(provider, restart) {
  let plugs = plugsOn(provider);
  const held = async (topic) => {
    const { rows, isEstimate } = await plugs.ask("hourly", topic, { figures: ["held"] });
    return isEstimate ? "estimate" : rows[0][1];
  };
  const late = async (topic, minute, afterMs) => {
    await plugs.add(topic, [[T0 + minute * MINUTE, 100]]);
    await plugs.rollUp(afterMs);
  };
  for (const topic of ["a", "b"]) await plugs.add(topic, [[T0, 0], [T0 + 40 * MINUTE, 0]]);
  await plugs.rollUp();
  await late("a", 30, 0);
  assert.equal(await held("a"), 25);

  // The next repair has to rest, and a restart must not lose it.
  await late("a", 20, 0);
  assert.equal(await held("a"), "estimate");
  provider = await restart();
  plugs = plugsOn(provider);
  await plugs.rollUp();
  assert.equal(await held("a"), 50);

  // Without the other rows of its bucket, a late row leaves an estimate.
  while (await provider.ingest().trim(0, T0 + 1));
  await late("b", 30);
  assert.equal(await held("b"), "estimate");
  assert.deepEqual((await plugs.ask("hourly", "b", { figures: ["count"] })).rows, [[T0, 3]]);
}

/**
 * Lets release 0.8.0 fill a rollup, and upgrades.
 * @param sql returns the rows of a statement as lists
 */
export const releasedRollup = (config, sql) => ({
  name: "a rollup of release 0.8.0 gains its column, and keeps its figures",
  ignore: !hasHistory(),
  async fn() {
    const released = releasedCommand("fd7531d2");
    const ingest = readings("rollups: [{table: hourly, every: 1h, by: [device], values: [value]}]");
    await using plant = await IngestPlant.start({ ...config, ingest }, undefined, () => released);
    const { broker } = plant;
    let rows = 0;
    const send = async (hour, history) => {
      await plant.publish(history.map((
        [minute, value],
      ) => ["plant/a/d", { ts: T0 + hour * HOUR + minute * MINUTE, value }]));
      rows += history.length;
      const counted = async () => (await sql(plant, "SELECT up_to FROM saguin_rollups"))[0][0];
      await until("the rollup", async () => await counted() === rows);
    };
    const restartAs = async (command) => {
      await broker.stop();
      broker.command = command;
      await broker.startAgain();
    };
    const held = async (hour) => {
      const range = `from=${T0 + hour * HOUR}&to=${T0 + (hour + 1) * HOUR}`;
      const { source, rows, notes_on } = await plant.ask(`series?every=1h&figures=held&${range}`);
      return [source, rows[0].value_held, notes_on?.estimate !== undefined];
    };
    const stored = () => sql(plant, "SELECT * FROM hourly ORDER BY _bucket");
    const usual = () => plant.request("ingest/readings/series?every=1h");

    await send(0, [[0, 90], [30, 0], [40, 0]]);
    await sql(plant, "CREATE VIEW report AS SELECT device, value_avg FROM hourly");
    const [before, answered] = [await stored(), await usual()];
    await restartAs([executable()]);
    assert.deepEqual(await stored(), before.map((row) => [...row, null]));
    assert.deepEqual(await usual(), answered);
    assert.deepEqual(await sql(plant, "SELECT * FROM report"), [["d", 30]]);
    await send(1, [[0, 80], [30, 0], [40, 0]]);
    assert.deepEqual([await held(0), await held(1)], [["hourly", 30, true], ["hourly", 60, false]]);
    // A bucket of the release is not rewritten, also if it gets a further row.
    await send(0, [[50, 10]]);
    assert.deepEqual(await held(0), ["hourly", 25, true]);
  },
});
