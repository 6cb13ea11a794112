import assert from "node:assert/strict";
import { compactAfterStart } from "../../src/platform/memory/after_start.ts";
import { ManualTime } from "../broker/rig.ts";

const MIB = 1024 * 1024;

function compactions(busyShare: number, heapBytes: number): number {
  const time = new ManualTime();
  let count = 0;
  const read = () => ({ processorMs: 250 + busyShare * time.monotonic(), heapBytes });
  compactAfterStart(time, read, () => count++);
  time.passAtOnce(60_000);
  return count;
}

Deno.test("the heap is compacted once after a start, unless the broker is busy or its heap is large", () => {
  assert.equal(compactions(0.05, 16 * MIB), 1);
  assert.equal(compactions(0.5, 16 * MIB), 0);
  assert.equal(compactions(0.05, 100 * MIB), 0);
});
