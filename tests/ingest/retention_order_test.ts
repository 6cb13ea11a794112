import assert from "node:assert/strict";
import { IngestRetention } from "../../src/ingest/maintenance/retention.ts";
import { ManualTime, quiet, RecordingLog, START } from "../broker/rig.ts";

Deno.test("N24 N19 retention spares the rows that came while it waited for a slow rollup", async () => {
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
