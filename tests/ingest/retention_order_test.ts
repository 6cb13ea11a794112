import assert from "node:assert/strict";
import { IngestRetention } from "../../src/ingest/maintenance/retention.ts";
import { ManualTime, quiet, RecordingLog, START } from "../broker/rig.ts";

Deno.test("N19 retention spares the rows that came while it waited for a slow rollup", async () => {
  const time = new ManualTime();
  const bounds = [];
  const store = {
    trim: (_table, before) => Promise.resolve(bounds.push(before) && 0),
    scan: () => [],
  };
  const context = { clock: time, timers: time, log: new RecordingLog() };
  const tables = [{ name: "readings", retentionPeriodMs: 1_000 }];
  const retention = new IngestRetention(tables, store, context, async () => {
    await time.pass(60_000);
    return true;
  });
  retention.start();
  while (bounds.length === 0) await quiet();
  retention.stop();
  assert.deepEqual(bounds, [START]);
});

Deno.test("a reload sweeps only new and changed tables, and postpones no other's turn", async () => {
  const time = new ManualTime();
  const swept = [];
  const store = { trim: (table) => Promise.resolve(swept.push(table) && 0), scan: () => [] };
  const context = { clock: time, timers: time, log: new RecordingLog() };
  const retentionOf = (...periods) => {
    const tables = periods.map((retentionPeriodMs, i) => ({ name: `t${i}`, retentionPeriodMs }));
    return new IngestRetention(tables, store, context, () => Promise.resolve(true));
  };
  const sweptWithin = async (ms) => {
    await quiet();
    await time.pass(ms);
    return swept.splice(0);
  };
  const first = retentionOf(100_000, 900_000);
  first.start();
  assert.deepEqual(await sweptWithin(6_000), [0, 1]);
  const second = retentionOf(100_000, 500_000, 500_000);
  second.takeOver(first);
  assert.deepEqual(await sweptWithin(3_000), [1, 2]);
  assert.deepEqual(await sweptWithin(2_000), [0, 1, 2]);
  // A sweep that a reload interrupts is not left for the next turn.
  second.start();
  retentionOf(100_000, 500_000, 500_000).takeOver(second);
  assert.deepEqual(await sweptWithin(1), [0, 1, 2]);
});

Deno.test("a reload that adds a value to a rollup updates it at once", async () => {
  const time = new ManualTime();
  const store = { trim: () => Promise.resolve(0), scan: () => [] };
  const context = { clock: time, timers: time, log: new RecordingLog() };
  let updates = 0;
  const retentionOf = (...values) => {
    const tables = [{ name: "t", retentionPeriodMs: 100_000, rollups: [{ values }] }];
    return new IngestRetention(tables, store, context, () => Promise.resolve(++updates > 0));
  };
  retentionOf("a", "b").takeOver(retentionOf("a"));
  await quiet();
  assert.equal(updates, 1);
});
