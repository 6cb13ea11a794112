import assert from "node:assert/strict";
import { Increases } from "../../src/ingest/queries/increases.ts";

Deno.test("an increase refuses more counters than it can keep in memory", () => {
  const increases = new Increases(
    ["_topic"],
    ["increase"],
    { from: 0, to: 10, now: 10 },
    () => ({ collector: { add() {} } }),
  );
  const add = (device: number) => increases.addRow([device, 5, `meter/${device}`, 1], [true]);
  for (let device = 0; device < 100_000; device++) add(device);
  add(0);
  assert.throws(() => add(100_000), { bound: "size", message: /at most 100000 counters/ });
});
